from __future__ import annotations

from types import SimpleNamespace

import pytest

from ha.model.etcd.machine import EtcdMachine
from ha.model.raft import Configuration, Origin
from ha.model.raft.bootstrap import force_new_cluster
from ha.model.raft.journal import Journal, Snapshot
from ha.model.raft.sessions import Proposals
from ha.model.raft.snapshots import pack
from ha.model.raft.state import ReplicatedState
from ha.world import Random
from ha.world.sim.disk import ProcessDisk


@pytest.mark.parametrize(
    ("members", "commit_index", "kept"),
    [("abc", 7, 7), ("abc", 3, 5), ("abc", 0, 9), ("a", 7, 9)],
    ids=["recorded", "below the snapshot", "not recorded", "already alone"],
)
async def test_a_forced_cluster_drops_only_entries_that_may_be_uncommitted(
    disk: ProcessDisk, members: str, commit_index: int, kept: int
) -> None:
    origin = Origin("a", Configuration.of(dict.fromkeys(members, "")))
    journal = await Journal.open(disk, "journal", origin=origin)
    journal.install(Snapshot(5, 1, list(pack(ReplicatedState(Proposals("a", EtcdMachine())).snapshot()))))
    for index in range(6, 10):
        journal.append(b"x", index, 1)
    journal.commit_index = commit_index
    await journal.sync()
    recovered = await Journal.open(disk, "journal")
    await force_new_cluster(SimpleNamespace(random=Random(1), log=lambda *_, **__: None), recovered)
    assert recovered.last_index == kept
