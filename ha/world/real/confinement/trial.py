"""The child process of `ha.world.real.confinement.probe`. It prints whether it got a namespace, and the refusal."""

from __future__ import annotations

import json
import sys
from contextlib import closing
from pathlib import Path

from ha.world.real.confinement.copies import PrivateCopies
from ha.world.real.confinement.view import mount_overlay
from ha.world.real.namespaces import syscalls
from ha.world.real.namespaces.refusals import advise

_OVERLAY_ADVICE = "use Linux 5.11 or newer with overlayfs, and set TMPDIR to a folder on a local disk"


def _try_overlay(directory: Path) -> tuple[bool, tuple[str, str] | None]:
    original, upper, work, view = (directory / name for name in ("original", "upper", "work", "view"))
    for folder in (original, upper, work, view):
        folder.mkdir()
    (original / "decoy").write_bytes(b"old")
    try:
        syscalls.enter_mount_namespace()
    except OSError as error:
        return False, (f"create a mount namespace ({error.strerror})", advise(error.errno))
    try:
        mount_overlay(view, [original], upper, work)
        (view / "decoy").write_bytes(b"new")
    except OSError as error:
        return True, (f"mount an overlay ({error.strerror})", _OVERLAY_ADVICE)
    assert (original / "decoy").read_bytes() == b"old", "an overlay never changes a lower layer"
    return True, None


if __name__ == "__main__":
    with closing(PrivateCopies()) as copies:
        sys.stdout.write(json.dumps(_try_overlay(copies.directory)))
