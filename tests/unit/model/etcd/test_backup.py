"""Databases of the real etcd as our backups. `tests/e2e/model/etcd/test_backup.py` exchanges them with etcd."""

from __future__ import annotations

from hashlib import sha256
from random import Random

import pytest

from ha.model.etcd.api import (
    Alarm,
    AlarmRequest,
    CompactionRequest,
    DeleteRangeRequest,
    LeaseGrantRequest,
    Member,
    PutRequest,
    RangeRequest,
)
from ha.model.etcd.backup import Backup, decode_backup, encode_backup
from ha.model.etcd.bolt import PAGE_BYTES, DamagedDatabaseError
from ha.model.etcd.commands import Request, encode
from ha.model.etcd.errors import COMPACTED
from ha.model.etcd.machine import EtcdMachine

MEMBERS = [Member(2**64 - 1, "a", ["http://10.0.0.1:2380"])]


def machine_with_history(seed: int, changes: int = 60) -> EtcdMachine:
    random, machine = Random(seed), EtcdMachine()
    machine.apply(0, encode(LeaseGrantRequest(60, 7)))
    for _ in range(changes):
        key = b"%d" % random.randrange(6)
        requests: list[Request] = [
            PutRequest(key, random.randbytes(random.choice([0, 10, 5000])), lease=random.choice([0, 7])),
            DeleteRangeRequest(key, random.choice([b"", b"\0"])),
            CompactionRequest(machine.store.revision - random.randrange(3)),
        ]
        machine.apply(0, encode(random.choices(requests, [10, 3, 1])[0]))
    machine.apply(0, encode(AlarmRequest("ACTIVATE", 2**63 + 1, "NOSPACE")))
    return machine


def visible(machine: EtcdMachine) -> object:
    store = machine.store
    reads = [store.range(RangeRequest(b"\0", b"\0", revision=revision)) for revision in range(store.revision + 2)]
    changes = store.changes_since(store.compact_revision, limit=1000)
    return reads, changes, store.versions_total, machine.leases.ttls_s, machine.leases.keys(7), machine.alarms


@pytest.mark.parametrize("seed", range(20))
async def test_a_backup_contains_all_that_clients_can_see(seed: int) -> None:
    machine = machine_with_history(seed, changes=3 * seed)
    backup = decode_backup(await encode_backup(Backup.of(machine).restored(MEMBERS)))
    assert visible(backup.machine()) == visible(machine)
    assert (backup.members, backup.alarms) == (MEMBERS, [Alarm(2**63 + 1, "NOSPACE")])


@pytest.mark.parametrize("seed", range(5))
async def test_a_bump_keeps_the_keys_and_compacts_all_older_revisions(seed: int) -> None:
    old = machine_with_history(seed).store
    bumped = Backup.of(machine_with_history(seed)).restored(MEMBERS, bump_revision=10**12)
    new = decode_backup(await encode_backup(bumped)).machine().store
    assert new.revision == new.compact_revision == old.revision + 10**12
    assert new.live(b"\0", b"\0") == old.live(b"\0", b"\0")
    assert new.range(RangeRequest(b"1", revision=old.revision)) == COMPACTED
    assert new.put(b"1", b"").mod_revision == old.revision + 10**12 + 1


async def test_the_hash_of_a_snapshot_detects_a_changed_value() -> None:
    database = await encode_backup(Backup.of(machine_with_history(1)))
    assert decode_backup(database + sha256(database).digest()) == decode_backup(database)
    with pytest.raises(DamagedDatabaseError, match="SHA-256"):
        decode_backup(database[:-1] + b"\1" + sha256(database).digest())


async def test_a_truncated_or_foreign_file_is_rejected() -> None:
    database = await encode_backup(Backup.of(machine_with_history(1)))
    for data in (b"SQLite format 3\0" * 1000, *(database[:size] for size in range(0, len(database), 1000))):
        with pytest.raises(DamagedDatabaseError):
            decode_backup(data)


async def test_a_flipped_bit_is_rejected_or_leaves_a_store_that_works() -> None:
    database = await encode_backup(Backup.of(machine_with_history(2, changes=20)).restored(MEMBERS))
    random, rejected = Random(1), 0
    for _ in range(1500):
        damaged = bytearray(database)
        damaged[random.randrange(0, len(database), PAGE_BYTES) + random.randrange(160)] ^= 1 << random.randrange(8)
        try:
            store = decode_backup(bytes(damaged)).machine().store
        except DamagedDatabaseError:
            rejected += 1
        else:
            assert store.put(b"new", b"").mod_revision > max(kv.mod_revision for kv in store.live(b"\0", b"a"))
    assert rejected > 300
