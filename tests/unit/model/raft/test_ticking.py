"""With ``behaviour: upstream``, a member reacts to failures as etcd does. Heartbeat 0.1 s, election timeout 1 s."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio

from ha.model.raft import RequestTimeoutError
from tests.unit.model.raft.cluster import Cluster, running_cluster

TIMEOUT_S = 7.0
pytestmark = pytest.mark.usefixtures("autojump_clock")


@asynccontextmanager
async def led_cluster(names: str = "abc", seed: int = 0) -> AsyncIterator[tuple[Cluster, str]]:
    async with running_cluster(names, seed=seed, is_hardened=False, request_timeout_s=TIMEOUT_S) as cluster:
        leader = await cluster.leader()
        await cluster.replicas[leader].propose(b"first")
        await trio.sleep(1 + 0.23 * seed)
        yield cluster, leader


@pytest.mark.parametrize("seed", range(4))
async def test_a_killed_leader_is_replaced_only_after_the_election_timeout(seed: int) -> None:
    async with led_cluster(seed=seed) as (cluster, old):
        others, begun_s = "".join(cluster.followers()), trio.current_time()
        await cluster.world.kill(old)
        await cluster.leader(among=others)
        assert 0.8 <= trio.current_time() - begun_s <= 2.0


async def test_a_proposal_for_a_dead_leader_is_lost_but_a_read_is_not() -> None:
    async with led_cluster() as (cluster, old):
        follower = cluster.followers()[0]
        await cluster.world.kill(old)
        begun_s = trio.current_time()

        async def write() -> None:
            with pytest.raises(RequestTimeoutError):
                await cluster.replicas[follower].propose(b"lost")

        async with trio.open_nursery() as nursery:
            nursery.start_soon(write)
            await cluster.replicas[follower].read_barrier()
            assert trio.current_time() - begun_s < 2.1
        assert trio.current_time() - begun_s == pytest.approx(TIMEOUT_S)
        assert await cluster.replicas[follower].propose(b"second") == 2


async def test_a_proposal_without_a_leader_waits_for_one_until_it_times_out() -> None:
    async with led_cluster() as (cluster, leader):
        cut_off, other = cluster.followers()
        cluster.world.partition([cut_off], [leader, other])
        await trio.sleep(2)
        begun_s = trio.current_time()
        with pytest.raises(RequestTimeoutError):
            await cluster.replicas[cut_off].propose(b"never")
        assert trio.current_time() - begun_s == pytest.approx(TIMEOUT_S)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(cluster.replicas[cut_off].propose, b"late")
            await trio.sleep(3)
            cluster.world.heal()
        assert cluster.machines[cut_off].commands == [b"first", b"late"]
        assert cluster.leaders() == [leader]


async def test_a_leader_checks_its_quorum_once_per_election_timeout() -> None:
    led_s = []
    for seed in range(4):
        async with led_cluster(seed=seed) as (cluster, leader):
            cluster.world.partition([leader], cluster.followers())
            begun_s = trio.current_time()
            await cluster.replicas[leader].wait_status_change(cluster.status(leader))
            led_s.append(trio.current_time() - begun_s)
    assert 0.9 <= min(led_s) < 1.5 < max(led_s) <= 2.0


async def test_frozen_members_count_no_ticks() -> None:
    async with led_cluster() as (cluster, leader):
        term = cluster.status(leader).term
        for name in cluster.names:
            cluster.world.send_signal(name, "pause")
        await trio.sleep(3)
        for name in cluster.names:
            cluster.world.send_signal(name, "resume")
        await trio.sleep(3)
        assert (cluster.leaders(), cluster.status(leader).term) == ([leader], term)


@pytest.mark.parametrize("names", ["abc", "abcde"])
async def test_a_leader_that_stops_transfers_its_leadership(names: str) -> None:
    async with led_cluster(names) as (cluster, old):
        others, term, begun_s = "".join(cluster.followers()), cluster.status(old).term, trio.current_time()
        await cluster.world.signal(old, "terminate")
        new = await cluster.leader(among=others)
        assert trio.current_time() - begun_s < 0.2
        assert cluster.status(new).term == term + 1
        assert await cluster.replicas[new].propose(b"second") == 2


async def test_a_leader_without_a_successor_stops_within_an_election_timeout() -> None:
    async with led_cluster() as (cluster, old):
        cluster.world.partition([old], cluster.followers())
        cluster.world.send_signal(old, "terminate")
        await trio.sleep(1.01)
        assert old not in cluster.replicas


@pytest.mark.parametrize("names", ["a", "abc"])
async def test_restarted_members_skip_most_of_the_first_election_timeout(names: str) -> None:
    waits_s = []
    async with led_cluster(names) as (cluster, _):
        for _ in range(5):
            for name in names:
                await cluster.world.kill(name)
            await trio.sleep(2)
            await cluster.start()
            begun_s = trio.current_time()
            await cluster.leader()
            waits_s.append(trio.current_time() - begun_s)
    assert 0.05 < min(waits_s) < 0.8
