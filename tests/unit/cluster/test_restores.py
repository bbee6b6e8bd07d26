"""``restores`` counts only when the disks of stopped members hold the snapshot."""

from __future__ import annotations

from pathlib import Path

import pytest
import trio

from ha.cluster.plan import plan
from ha.cluster.restores import Restore
from ha.cluster.shell import Shell
from ha.history import Event
from ha.model.etcd.api import Member
from ha.model.etcd.backup import Backup, encode_backup
from ha.model.etcd.data_directory import RESTORED_DATABASE
from ha.model.etcd.machine import EtcdMachine
from ha.spec import Step
from ha.spec.load import load_topology
from ha.system import EventLog, StepCall, StepFailedError
from ha.world.real.disk import RealDisk

NODES = ("etcd-1", "etcd-2", "etcd-3")


def _write(file: Path, revision: int, size: int = 3) -> None:
    members = [Member(number + 1, NODES[number], ["http://peer"]) for number in range(size)]
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(trio.run(encode_backup, Backup.of(EtcdMachine()).restored(members, revision - 1)))


class _Cluster:
    """Three stopped members at revision 50, and a snapshot of revision 20."""

    lost = stopped_by_step = ()

    def __init__(self, root: Path) -> None:
        self._root = root
        self.plan = plan(load_topology("etcd-3"), {one: f"10.0.0.{one[-1]}" for one in NODES}, cluster_token="t")
        self.shell = Shell(self)
        self.is_running = False
        self.events: list[Event] = []
        self.put(NODES, 50)
        _write(root / "backup.db", 20)
        call = StepCall(None, EventLog(self.events.append, lambda: 1.0), Step(run="true"), NODES)
        self.restore = Restore(self, call, root / "backup.db")

    def put(self, nodes: tuple[str, ...], revision: int, size: int = 3) -> None:
        for node in nodes:
            _write(self._root / node / RESTORED_DATABASE, revision, size)

    def disk(self, node: str, _process: str) -> RealDisk:
        return RealDisk(self._root / node)

    def is_on(self, _node: str) -> bool:
        return True

    def member_is_down(self, _node: str) -> bool:
        return not self.is_running


def test_the_rollback_is_recorded_once_when_a_later_step_puts_the_data_in_place(tmp_path: Path) -> None:
    cluster = _Cluster(tmp_path)
    assert (cluster.restore.after_step(is_last=False), cluster.events) == ({}, [])
    cluster.put(NODES, 20)
    assert cluster.restore.after_step(is_last=False) == {"revision": 20, "restored": list(NODES)}
    cluster.restore.before_start("etcd-1", "etcd")
    cluster.restore.after_step(is_last=True)
    assert [event.kept_revision for event in cluster.events] == [20]


@pytest.mark.parametrize(("nodes", "revision"), [((), 20), (NODES[1:], 20), (NODES, 30)])
def test_a_member_does_not_start_with_other_data(tmp_path: Path, nodes: tuple[str, ...], revision: int) -> None:
    cluster = _Cluster(tmp_path)
    cluster.put(nodes, revision)
    with pytest.raises(StepFailedError, match="did not take effect on etcd-1"):
        cluster.restore.before_start("etcd-1", "etcd")
    assert cluster.events == []


def test_members_that_never_stop_are_not_restored(tmp_path: Path) -> None:
    cluster = _Cluster(tmp_path)
    cluster.is_running = True
    cluster.put(NODES, 20)
    with pytest.raises(StepFailedError, match="not stopped"):
        cluster.restore.after_step(is_last=True)
    assert cluster.events == []


def test_members_must_not_each_found_a_cluster(tmp_path: Path) -> None:
    cluster = _Cluster(tmp_path)
    cluster.put(NODES, 20, size=1)
    with pytest.raises(StepFailedError, match="its own cluster"):
        cluster.restore.after_step(is_last=False)
