"""Stock PySyncObj as an engine."""

from __future__ import annotations

import os
import pickle
from math import inf
from random import Random

import pytest
import trio
from pysyncobj import SyncObj, syncobj

from ha.model.raft import MAX_COMMAND_BYTES, OutcomeUnknownError, TooLargeError
from ha.model.raft.stock.files import BusError
from ha.model.raft.stock.patches import STEP_S, Clock, HostContext
from ha.model.raft.stock.replica import complete
from ha.model.raft.waiting import Pending
from ha.world import DiskFull
from tests.fakes.world import FakeWorld
from tests.unit.model.raft.cluster import Cluster, ListMachine, new_replica, running_cluster
from tests.unit.model.raft.schedules import numbered

STOCK = "pysyncobj-stock"


@pytest.fixture
async def cluster(world: FakeWorld) -> Cluster:
    """Three running members: a, b and c."""
    cluster = Cluster(world, "abc", engine=STOCK)
    await cluster.start()
    return cluster


async def test_every_member_can_propose(cluster) -> None:
    await cluster.leader()
    assert [await cluster.replicas[name].propose(name.encode()) for name in "abc"] == [1, 2, 3]
    await cluster.settle()
    assert {tuple(cluster.machines[name].commands) for name in "abc"} == {(b"a", b"b", b"c")}


async def test_the_consensus_is_the_librarys_own_class(autojump_clock) -> None:
    """It is no subclass, and no attribute of the instance replaces a method."""
    async with running_cluster("a", engine=STOCK) as cluster:
        core = cluster.replicas["a"]._core
        assert type(core) is SyncObj
        assert SyncObj.__module__ == "pysyncobj.syncobj"
        methods = {name for name, value in vars(SyncObj).items() if callable(value)}
        assert not methods & set(vars(core))
        assert {vars(SyncObj)[name].__code__.co_filename for name in methods} == {syncobj.__file__}


async def test_a_power_failure_loses_acknowledged_writes(autojump_clock) -> None:
    async with running_cluster("abc", engine=STOCK, seed=1) as cluster:
        leader = await cluster.leader()
        assert await cluster.propose_all(leader, numbered("x", 100))
        await cluster.settle()
        assert [cluster.world.device(name, "main").syncs for name in "abc"] == [0, 0, 0]
        for name in "abc":
            await cluster.world.power_off(name)
        await cluster.start()
        await cluster.leader()
        await trio.sleep(5)
        assert all(len(cluster.machines[name].commands) < 100 for name in "abc")


async def test_a_member_that_was_down_catches_up_by_snapshot(autojump_clock) -> None:
    async with running_cluster("abc", engine=STOCK, snapshot_every=20) as cluster:
        leader = await cluster.leader()
        away = cluster.followers()[0]
        await cluster.world.kill(away)
        for number in range(5):
            await cluster.propose_all(leader, numbered(f"{number}-", 15))
        await cluster.start(away)
        await cluster.settle()
        assert cluster.machines[away].commands == cluster.machines[leader].commands
        assert len(cluster.machines[away].commands) == 75


async def test_a_large_command_is_rejected(autojump_clock) -> None:
    async with running_cluster("a", engine=STOCK) as cluster:
        with pytest.raises(TooLargeError):
            await cluster.replicas["a"].propose(bytes(MAX_COMMAND_BYTES + 1))


@pytest.mark.parametrize("reason", [code for name, code in vars(syncobj.FAIL_REASON).items() if name.isupper()])
def test_only_two_failure_reasons_are_ambiguous(reason: int) -> None:
    call = Pending(inf)
    complete(call, "result", reason)
    assert call.is_done
    unknown = (syncobj.FAIL_REASON.LEADER_CHANGED, syncobj.FAIL_REASON.UNKNOWN_OUTCOME)
    if reason == syncobj.FAIL_REASON.SUCCESS:
        assert (call.result, call.error) == ("result", None)
    else:
        assert call.error is not None
        assert call.error.definite == (reason not in unknown)


async def test_reads_of_a_deposed_leader_are_stale(cluster) -> None:
    """It remains leader for 30 s, and `read_barrier` checks nothing else."""
    old = await cluster.leader()
    await trio.sleep(6)
    rest = cluster.followers()
    cluster.world.partition([old], rest)
    new = await cluster.leader(among="".join(rest))
    await cluster.replicas[new].propose(b"x")
    await cluster.replicas[old].read_barrier()
    assert cluster.machines[new].commands == [b"x"]
    assert cluster.machines[old].commands == []


async def test_a_full_disk_kills_the_leader(world) -> None:
    replica = new_replica(world, "a", STOCK)
    with pytest.RaisesGroup(BusError, OutcomeUnknownError, flatten_subgroups=True), trio.fail_after(30):
        async with trio.open_nursery() as nursery:
            await nursery.start(replica.run)
            await replica.propose(b"x")
            await world.impose(DiskFull("a"))
            await replica.propose(b"y")


async def test_exceptions_of_a_tick_are_logged(autojump_clock) -> None:
    """Like PySyncObj's own thread, the driver continues. But a command that raises blocks all later ones."""

    class Picky(ListMachine):
        def apply(self, index: int, command: bytes) -> object:
            if command == b"bad":
                raise ValueError("a bad command")
            return super().apply(index, command)

    async with running_cluster("a", engine=STOCK) as cluster:
        cluster.replicas["a"]._state._machine = Picky()
        await cluster.leader()
        with trio.move_on_after(2) as limit:
            await cluster.replicas["a"].propose(b"bad")
        assert limit.cancelled_caught
        assert cluster.status("a").role == "leader"
        assert any(line[3] == "failed _onTick" and "a bad command" in str(line[4]) for line in cluster.world.logs)


async def test_the_clock_advances_with_each_reading(autojump_clock) -> None:
    """Some loops of PySyncObj end only when the clock advances."""
    clock = Clock()
    readings = [clock() for _ in range(1000)]
    assert readings == sorted(set(readings))
    await trio.sleep(10)
    assert clock() == trio.current_time()


async def test_a_peer_cannot_run_code(autojump_clock) -> None:
    with pytest.raises(pickle.UnpicklingError):
        syncobj.pickle.loads(pickle.dumps(os.system, protocol=2))
    assert syncobj.pickle.loads(pickle.dumps((1, (b"\xff", {2}), {}), protocol=2)) == (1, (b"\xff", {2}), {})


async def test_other_users_of_the_library_keep_their_clock_random_and_log(world) -> None:
    host = world.host("a")
    draws = Random(), Random()
    for draw in draws:
        draw.setstate(host.random.getstate())
    before = syncobj.monotonicTime()
    with HostContext(host, Clock()):
        assert syncobj.random.random() == draws[0].random()
        assert syncobj.monotonicTime() == trio.current_time() + STEP_S
        syncobj.logger.warning("%d of %s", 1, "a")
    assert syncobj.monotonicTime() == before
    assert syncobj.random.random() != draws[1].random()
    syncobj.logger.warning("outside of the context")
    assert [line[3] for line in world.logs] == ["1 of a"]
