"""Reads processes from ``/proc``."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path


def descendants(pid: int) -> list[int]:
    children = [int(child) for child in _read(pid, f"task/{pid}/children").split()]
    return [one for child in children for one in (child, *descendants(child))]


def is_running(pid: int) -> bool:
    return bool(_read(pid, "cmdline"))


def memory_bytes(pids: Iterable[int]) -> int:
    """Return the proportional set size of processes, in which shared pages count once."""
    return sum(1024 * int(_read(pid, "smaps_rollup").partition("Pss:")[2].split()[0]) for pid in pids)


def _read(pid: int, name: str) -> str:
    try:
        return Path(f"/proc/{pid}/{name}").read_text()
    except (FileNotFoundError, ProcessLookupError):
        return ""
