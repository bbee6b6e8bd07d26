"""A member on stock PySyncObj, on a real disk."""

from __future__ import annotations

import os
from pathlib import Path

import pytest
import trio

from ha.model.etcd.client import EtcdClient
from tests.e2e.model.etcd.real_etcd import LOOPBACK, our_member


async def test_restart_recovers_the_log_although_nothing_was_synced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    synced: list[int] = []
    monkeypatch.setattr(os, "fdatasync", synced.append)
    settings = {"engine": "pysyncobj-stock", "heartbeat_s": 0.02, "election_s": 0.2}
    with trio.fail_after(30):
        async with our_member(tmp_path, **settings) as address:
            client = EtcdClient(LOOPBACK, [address], timeout_s=10)
            for number in range(5):
                await client.put(b"%d" % number, b"v")
            journal = (tmp_path / "ours" / "data" / "raft" / "journal").read_bytes()
            await client.aclose()
        assert len(journal) > 5 * 20
        async with our_member(tmp_path, **settings) as address:
            client = EtcdClient(LOOPBACK, [address], timeout_s=10)
            assert (await client.range(b"\0", b"\0")).count == 5
            await client.aclose()
    assert not synced
