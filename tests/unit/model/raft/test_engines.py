"""What both engines guarantee, and several cores with different clocks in one process."""

from __future__ import annotations

from collections.abc import Iterator
from random import Random

import pytest
import trio

from ha.model.raft import ENGINES, NoLeaderError, OutcomeUnknownError, RequestTimeoutError, adapter
from ha.spec import vocabulary
from tests.unit.model.raft.cluster import Cluster, running_cluster
from tests.unit.model.raft.schedules import OurMember, Schedule, StockMember, numbered

both_engines = pytest.mark.parametrize("engine", ENGINES)


def test_every_engine_of_a_topology_but_etcd_exists() -> None:
    assert [*ENGINES, "etcd"] == list(vocabulary.Engine.__args__)


@both_engines
async def test_without_a_leader_requests_fail(engine: str, world) -> None:
    cluster = Cluster(world, "abc", engine=engine)
    await cluster.start("a")
    for request in (cluster.replicas["a"].propose(b"x"), cluster.replicas["a"].read_barrier()):
        with pytest.raises(NoLeaderError) as caught:
            await request
        assert caught.value.definite


@both_engines
async def test_a_pending_proposal_of_a_stopped_member_has_an_unknown_outcome(engine: str, autojump_clock) -> None:
    async with running_cluster("abc", engine=engine) as cluster:
        leader = await cluster.leader()
        replica = cluster.replicas[leader]
        cluster.world.partition([leader], cluster.followers())
        with pytest.RaisesGroup(OutcomeUnknownError):
            async with trio.open_nursery() as nursery:
                nursery.start_soon(replica.propose, b"x")
                await trio.sleep(0.5)
                await cluster.world.kill(leader)
        with pytest.raises(NoLeaderError):
            await replica.read_barrier()


@both_engines
async def test_each_proposal_times_out_after_the_limit(engine, autojump_clock) -> None:
    """The limit counts from the beginning of each call."""
    ended_s: list[float] = []

    async def propose(replica) -> None:
        began_s = trio.current_time()
        with pytest.raises(RequestTimeoutError):
            await replica.propose(b"lost?")
        ended_s.append(trio.current_time() - began_s)

    async with running_cluster("abc", engine=engine, request_timeout_s=0.5) as cluster, trio.open_nursery() as nursery:
        old = await cluster.leader()
        cluster.world.partition([old], [name for name in "abc" if name != old])
        for _ in range(3):
            nursery.start_soon(propose, cluster.replicas[old])
            await trio.sleep(0.1)
        await trio.sleep(0.6)
    assert ended_s == pytest.approx([0.5, 0.5, 0.5])


@both_engines
async def test_a_killed_cluster_recovers_its_state(autojump_clock, engine: str) -> None:
    """Log, term, vote and dump survive, over several compactions."""
    async with running_cluster("abc", engine=engine, snapshot_every=20) as cluster:
        leader = await cluster.leader()
        for number in range(5):
            await cluster.propose_all(leader, numbered(f"{number}-", 15))
        await cluster.settle()
        before, term = cluster.machines[leader].commands, cluster.status(leader).term
        for name in "abc":
            await cluster.world.kill(name)
        await cluster.start()
        await cluster.leader()
        await cluster.settle()
        assert all(cluster.machines[name].commands == before for name in "abc")
        assert cluster.status("a").term > term


def steps(member: type, now: float, trace: list[object]) -> Iterator[None]:
    """Call every method of a core and record the results. Other cores run at each yield."""
    schedule = Schedule("LFG", member, now=now, **({} if member is StockMember else {"snapshot_every": 12}))
    yield
    schedule.elect("L", "FG")
    for number in range(20):
        schedule.propose("L", b"%d" % number)
        yield
        schedule.settle("LF", rounds=1)
    if member is OurMember:
        core = schedule.members["L"].core
        core.read_index("token")
        yield
        schedule.settle("LFG", rounds=2)
        trace.append([core.take_reads(), core.next_deadline()])
        core.peer_disconnected("G")
        yield
        core.peer_connected("G")
        yield
    schedule.settle("LFG", rounds=6)
    yield
    for name in "FG":
        schedule.members[name].expire_election_timer()
        schedule.tick(name)
        yield
    schedule.deliver(schedule.take())
    if member is OurMember:
        schedule.members["F"].core.peer_died("L")
        yield
    schedule.crash("L")
    schedule.elect("F", "G")
    yield
    schedule.settle("FG")
    for name, one in sorted(schedule.members.items()):
        core = one.core
        deadline = core._SyncObj__raftElectionDeadline
        trace.append([name, one.commands, one.term(), one.commit(), deadline, core._SyncObj__newAppendEntriesTime])
    trace.append([(source, destination, str(message)) for source, destination, message in schedule.in_flight])
    trace.append(schedule.now)


def alone(member: type, now: float) -> list[object]:
    trace: list[object] = []
    for _ in steps(member, now, trace):
        pass
    return trace


def _no_clock() -> float:
    raise AssertionError("the clock was read outside of any core")


@pytest.mark.parametrize("seed", range(5))
def test_cores_with_different_clocks_do_not_interfere(seed: int, monkeypatch) -> None:
    """Each core sets its own clock whenever it is called. In between, no clock may be read."""
    monkeypatch.setattr("ha.model.raft.core.RaftCore.draw_election_timeout", lambda _: 1.5)
    monkeypatch.setattr("random.random", lambda: 0.5)
    members = [(OurMember, 1000.0), (StockMember, 2e6), (OurMember, 3e6), (StockMember, 50.0)]
    expected = [alone(*member) for member in members]
    traces: list[list[object]] = [[] for _ in members]
    running = [steps(*member, trace) for member, trace in zip(members, traces, strict=True)]
    random = Random(seed)
    while running:
        adapter.use_clock(_no_clock)
        turn = random.choice(running)
        if next(turn, "over") == "over":
            running.remove(turn)
    adapter.use_clock(adapter.stopped_clock)
    assert traces == expected


@pytest.mark.parametrize("order", [list(ENGINES), list(reversed(ENGINES))])
async def test_clusters_of_both_engines_share_a_process(world, order: list[str]) -> None:
    clusters = [Cluster(world, names, engine=engine) for names, engine in zip(("abc", "xyz"), order, strict=True)]
    for cluster in clusters:
        await cluster.start()
    for number in range(5):
        for cluster in clusters:
            leader = await cluster.leader()
            assert await cluster.replicas[leader].propose(b"%d" % number) == number + 1
    for cluster in clusters:
        await cluster.settle()
        await world.kill(await cluster.leader())
    begun = trio.current_time()
    for cluster in clusters:
        await cluster.leader()
    assert trio.current_time() - begun < 15
