"""Mutants of the store's backups and its quota."""
# ruff: noqa: SLF001  (mutants patch private code)

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from ha.model.etcd import backup
from ha.model.etcd.api import CommandResult, KeyValue
from ha.model.etcd.backup import Backup
from ha.model.etcd.commands import Request
from ha.model.etcd.errors import NO_SPACE
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.mvcc import Snapshot
from ha.model.etcd.quota import cost_bytes
from ha.selftest.mutants import Patch, after, mutant


@mutant("restore-revives-deleted-keys", "etcd", "the compaction of a revision bump drops deletions before their keys")
def _restore_revives_deleted_keys() -> Sequence[Patch]:
    original = backup._compacted

    def compacted(kvs: Sequence[KeyValue], revision: int, compact_revision: int) -> Snapshot:
        kept = [kv for kv in kvs if kv.version or kv.mod_revision >= compact_revision]
        return original(kept, revision, compact_revision)

    return [(backup, "_compacted", compacted)]


@mutant("restore-forgets-ttls", "etcd", "the leases of a restored backup have lost their TTL, and expire at once")
def _restore_forgets_ttls() -> Sequence[Patch]:
    original = Backup.machine

    def machine(self: Backup) -> EtcdMachine:
        return original(replace(self, ttls_s=dict.fromkeys(self.ttls_s, 0)))

    return [(Backup, "machine", machine)]


@mutant("snapshot-forgets-alarms", "etcd", "a member that starts from a snapshot of its log has no alarms, and writes")
def _snapshot_forgets_alarms() -> Sequence[Patch]:
    def restore(self: EtcdMachine, *_: object) -> None:
        self.alarms = []

    return [after(EtcdMachine, "restore", restore)]


@mutant("full-member-skips-writes", "etcd", "a member does not apply a committed write that exceeds its own quota")
def _full_member_skips_writes() -> Sequence[Patch]:
    original = EtcdMachine._execute

    def execute(self: EtcdMachine, request: Request) -> CommandResult:
        return original(self, request) if self.space.fits(cost_bytes(request)) else NO_SPACE

    return [(EtcdMachine, "_execute", execute)]
