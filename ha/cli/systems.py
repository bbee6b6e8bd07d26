"""What the commands do differently for each system. The table has names, because these are slow to import."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple


class Commands(NamedTuple):
    fuzz: str
    """The function that takes the arguments, the limits and the file of a search, and returns the exit code."""
    top: str = "ha.cli.top:Observed"
    spell_file: Callable[[str], str] = str
    """How the command that repeats a run names an input."""


def _absolute(name: str) -> str:
    return str(Path(name).absolute()) if Path(name).is_file() else name


COMMANDS = {
    "kubernetes": Commands("ha.cli.fuzz:fuzz_cluster", top="ha.cli.top:ObservedCluster"),
    "custom": Commands("ha.cli.fuzz_system:fuzz_system", spell_file=_absolute),
}
