"""Holds: what keeps processes paused or down, including those that start later.

A signal reaches only the processes that run at that moment, and one SIGCONT ends any number of SIGSTOPs. So a fault
that lasts also places a hold, which the process table of the node enforces:

* A paused process ignores `resume`. If it is started, it starts paused.
* A process that is down cannot be started, neither by the kubelet nor by the init system.

Holds are counted: a process is free when the last hold on it and on its node is released.
"""

from __future__ import annotations

from typing import Literal, TypeAlias

import msgspec

HoldKind: TypeAlias = Literal["paused", "down"]


class Holds(msgspec.Struct, frozen=True):
    """The holds on one node. Each is its kind and the name of a process, or None for the whole node."""

    entries: tuple[tuple[HoldKind, str | None], ...] = ()

    def keep(self, kind: HoldKind, process: str | None) -> bool:
        """Report whether a hold keeps this process paused or down. With None: the whole node."""
        return (kind, None) in self.entries or (kind, process) in self.entries

    def added(self, kind: HoldKind, process: str | None) -> Holds:
        return Holds((*self.entries, (kind, process)))

    def released(self, kind: HoldKind, process: str | None) -> Holds:
        """Return the holds without one of these. Equal ones stay."""
        index = self.entries.index((kind, process))
        return Holds(self.entries[:index] + self.entries[index + 1 :])
