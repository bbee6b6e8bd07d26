"""Snapshots between our member and the real etcd, and maintenance with etcdctl."""

from __future__ import annotations

import subprocess
from contextlib import aclosing
from functools import partial
from pathlib import Path

import pytest
import trio

from ha.model.etcd.api import KeyValue, PutRequest
from ha.model.etcd.backup import decode_backup
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import CompactedError
from tests.e2e.model.etcd.real_etcd import LOOPBACK, etcd_binary, etcd_version, our_member, real_etcd
from tests.programs import unavailable

pytestmark = pytest.mark.e2e


async def run(program: str, *arguments: str, check: bool = True) -> str:
    command = [str(Path(etcd_binary()).with_name(program)), *arguments]
    return (await trio.run_process(command, capture_stdout=True, stderr=subprocess.STDOUT, check=check)).stdout.decode()


async def write(client: EtcdClient) -> None:
    """Make a history with updates, deletions, large values, several changes per revision, and a lease."""
    for i in range(300):
        await client.put(b"key%03d" % (i % 100), b"v" * (i * 7))
    await client.txn([], [PutRequest(b"a%d" % i, b"together") for i in range(100)])
    await client.delete_range(b"key010", b"key020")
    await client.compact(250)
    await client.delete_range(b"a1", b"a2")
    await client.put(b"a1", b"again")
    await client.lease_grant(1000, lease=77)
    await client.put(b"leased", b"v", lease=77)


async def read(client: EtcdClient) -> list[list[KeyValue]]:
    """Return all keys at every revision since the compaction."""
    newest = (await client.range(b"x")).revision
    return [(await client.range(b"\0", b"\0", revision=revision)).kvs for revision in range(250, newest + 1)]


async def test_real_etcd_continues_from_a_snapshot(tmp_path: Path) -> None:
    file = str(tmp_path / "snapshot.db")
    async with our_member(tmp_path, heartbeat_s=0.02, election_s=0.2) as ours:
        async with aclosing(EtcdClient(LOOPBACK, [ours], timeout_s=5)) as client:
            await write(client)
            expected = await read(client)
        await run("etcdctl", "--endpoints", str(ours), "snapshot", "save", file)
    await run("etcdutl", "snapshot", "restore", file, "--data-dir", str(tmp_path / "a" / "data"))
    async with real_etcd(tmp_path) as theirs, aclosing(EtcdClient(LOOPBACK, [theirs], timeout_s=5)) as client:
        assert await read(client) == expected
        assert (await client.lease_time_to_live(77, keys=True)).keys == [b"leased"]
        assert await client.lease_revoke(77) == 250 + len(expected)
        assert (await client.range(b"leased")).kvs == []


@pytest.mark.parametrize("bump", [0, 1_000_000_000])
async def test_our_member_continues_from_a_snapshot_of_the_real_etcd(tmp_path: Path, bump: int) -> None:
    file = str(tmp_path / "snapshot.db")
    async with real_etcd(tmp_path) as theirs, aclosing(EtcdClient(LOOPBACK, [theirs], timeout_s=5)) as client:
        await write(client)
        expected = await read(client)
        await run("etcdctl", "--endpoints", str(theirs), "snapshot", "save", file)
        newest = 250 + len(expected) - 1
        assert decode_backup(await client.snapshot(theirs)).revision == newest
    flags = [f"--bump-revision={bump}", "--mark-compacted"] if bump else []
    if bump and etcd_version() < (3, 5, 10):
        unavailable("this etcdutl cannot bump the revision")
    await run("etcdutl", "snapshot", "restore", file, "--data-dir", str(tmp_path / "ours" / "data"), *flags)
    async with (
        our_member(tmp_path, heartbeat_s=0.02, election_s=0.2) as ours,
        aclosing(EtcdClient(LOOPBACK, [ours], timeout_s=5)) as client,
    ):
        assert (await client.range(b"\0", b"\0")).kvs == expected[-1]
        if not bump:
            assert await read(client) == expected
        with pytest.raises(CompactedError):
            await client.range(b"x", revision=newest if bump else 249)
        assert [member.id for member in await client.member_list()] == [0x8E9E05C52164694D]  # etcdutl's default
        assert await client.lease_revoke(77) == newest + bump + 1
        assert (await client.range(b"leased")).kvs == []


async def test_etcdctl_ends_the_alarm_of_a_full_member(tmp_path: Path) -> None:
    async with (
        our_member(tmp_path, heartbeat_s=0.02, election_s=0.2, quota_bytes=100_000) as ours,
        aclosing(EtcdClient(LOOPBACK, [ours], timeout_s=5)) as client,
    ):
        etcdctl = partial(run, "etcdctl", "--endpoints", str(ours))
        for _ in range(3):
            revision = await client.put(b"k", b"v" * 25_000)
        assert "database space exceeded" in await etcdctl("put", "k", "v" * 25_000, check=False)
        alarm = f"memberID:{(await client.status(ours)).member_id} alarm:NOSPACE"
        assert alarm in await etcdctl("alarm", "list")
        assert alarm in await etcdctl("endpoint", "status")
        await etcdctl("compact", str(revision))
        await etcdctl("defrag")
        assert alarm in await etcdctl("alarm", "disarm")
        assert await etcdctl("put", "k", "v" * 25_000) == "OK\n"
