"""Keeps a user's command from changing the files of the machine, except those on a list.

`policy` makes the list. `view` shows the command a file system in which every other write goes to a private copy.
`copies` stores these copies, and lists what is in them. On a machine without mount namespaces, `fallback` refuses such
writes instead.
"""

from __future__ import annotations

import errno
import json
import subprocess
import sys
from functools import cache

from ha.world.real.namespaces.probe import Refusal
from ha.world.real.namespaces.refusals import advise


def probe() -> Refusal | None:
    """Confine a child process, and let it overwrite a decoy. Returns None if the write went to a private copy."""
    return _try_once()[1]


def has_mount_namespaces() -> bool:
    return _try_once()[0]


@cache
def _try_once() -> tuple[bool, Refusal | None]:
    command = [sys.executable, "-P", "-m", f"{__name__}.trial"]
    ended = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)  # noqa: S603  (fixed)
    if ended.returncode:  # such as a sandbox that kills instead of refusing
        reason = ended.stderr.strip().rpartition("\n")[2] or f"exit code {ended.returncode}"
        return False, Refusal(f"confine a command ({reason})", advise(errno.EPERM))
    has_namespace, refusal = json.loads(ended.stdout)
    return has_namespace, Refusal(*refusal) if refusal else None
