"""The monitor of backups: a restored member has the state that was saved. A restore takes the ledger back to it."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections.abc import Callable
from typing import NamedTuple

from ha.model.etcd.api import KeyValue
from ha.model.etcd.backup import Backup
from ha.model.etcd.machine import EtcdMachine
from ha.selftest.monitors.base import Monitor, Patch, around
from ha.selftest.monitors.ledger import Ledger
from ha.system import Findings
from ha.world.sim import current_node


class _Saved(NamedTuple):
    revision: int
    state: dict[str, object]
    changes: list[KeyValue]
    """The ledger up to the revision. An earlier restore may have abandoned it."""


class BackupMonitor(Monitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._saved: list[_Saved] = []
        self._expected: list[dict[str, object]] = []
        """The states that a restored member may have. A member may start late, from an earlier restore."""

    def patches(self) -> list[Patch]:
        return [
            around(Backup, "of", self._note_saved),
            around(Backup, "restored", self._roll_back),
            around(Backup, "machine", self._check_imported),
        ]

    def _note_saved(self, call: Callable[[], Backup], machine: EtcdMachine) -> Backup:
        revision = machine.store.revision
        self._saved.append(_Saved(revision, machine_state(machine), self._ledger.changes(0, revision)))
        return call()

    def _roll_back(self, call: Callable[[], Backup], backup: Backup, _members: object, bump: int = 0) -> Backup:
        """Several backups may have the same revision, even of different histories."""
        candidates = [saved for saved in self._saved if saved.revision == backup.revision]
        if not candidates:
            self._report(f"a backup has revision {backup.revision}, at which none was saved")
            return call()
        content = {*backup.store.base, *backup.store.log}
        closest = max(reversed(candidates), key=lambda saved: len(content.intersection(saved.changes)))
        self._ledger.reset(closest.changes, backup.revision + bump)
        self._ledger.restores_total += 1
        for saved in candidates:
            bumped = {name: saved.state[name] for name in ("keys", "leases", "alarms")}
            self._expected.append({**bumped, "revisions": (backup.revision + bump,) * 2} if bump else saved.state)
        return call()

    def _check_imported(self, call: Callable[[], EtcdMachine], _backup: Backup) -> EtcdMachine:
        machine = call()
        state = machine_state(machine)
        differences = [[name for name in expected if state[name] != expected[name]] for expected in self._expected]
        if differences and (lost := min(differences, key=len)):
            self._report(f"{current_node()} restored a backup that differs from the saved state in: {', '.join(lost)}")
        return machine


def machine_state(machine: EtcdMachine) -> dict[str, object]:
    """Return what a backup must contain, in named parts. It uses none of the code that takes snapshots."""
    return {
        "revisions": (machine.store.revision, machine.store.compact_revision),
        "keys": list(machine.store.live(b"\0", b"\0")),
        "old versions": {key: list(versions) for key, versions in machine.store._versions.items()},
        "changes": list(machine.store._log),
        "leases": {lease: (ttl_s, machine.leases.keys(lease)) for lease, ttl_s in machine.leases.ttls_s.items()},
        "alarms": list(machine.alarms),
    }
