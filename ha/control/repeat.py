"""The command line that repeats a run, in the form that works in the user's shell.

``uv run`` provides its environment to one command only, so its users have no ``ha`` on the PATH afterwards. It sets UV
to its own path, as every uv command does, and VIRTUAL_ENV to the environment. Both together distinguish it from uvx,
from an activated environment and from an installed ``ha``.
"""

from __future__ import annotations

import shlex
import shutil
import sys
from collections.abc import Sequence
from os import environ  # noqa: TID251  (shows how ha was started)


def command(arguments: Sequence[str]) -> str:
    """``ha`` with these arguments, quoted for a shell."""
    return shlex.join([*program("ha"), *arguments])


def program(name: str) -> list[str]:
    """The words that start a program of this environment."""
    uv = environ.get("UV")
    if uv is None or environ.get("VIRTUAL_ENV") != sys.prefix:
        return [name]
    return ["uv" if shutil.which("uv") else uv, "run", name]
