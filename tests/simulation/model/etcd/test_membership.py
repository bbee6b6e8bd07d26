"""Whole members change their membership through etcd's API, in virtual time."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import pytest
import trio
from msgspec.structs import replace

from ha.model.etcd import errors, member
from ha.model.etcd.api import GrpcStatus, Member
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.cluster_api import HEALTH_ELECTIONS
from ha.model.etcd.data_directory import JOURNAL_DIRECTORY
from ha.model.etcd.errors import EtcdError
from ha.model.etcd.machine import EtcdMachine
from ha.model.raft import JoinError, Origin, found_cluster
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.raft import QuorumMonitor, RaftMonitor
from ha.selftest.mutants import planted
from ha.spec import MutantName
from ha.system import Findings
from ha.world import Address, Host
from ha.world.sim.escape import patched
from tests.fakes.world import FakeWorld
from tests.simulation.model.etcd.cluster import client_of, configs, start_member

pytestmark = pytest.mark.usefixtures("autojump_clock")
_RELEASES = Path(__file__).parents[3] / "data" / "releases"
both_behaviours = pytest.mark.parametrize("is_hardened", [True, False])


class ReportedError(Exception):
    """A monitor reported a violation."""


class Operator:
    """Runs members, and changes the membership as etcd's manual says."""

    def __init__(self, world: FakeWorld, names: str, settings: dict[str, object]) -> None:
        self.world, self._settings = world, settings
        self.configs = configs(world, list(names), **settings)

    def address(self, name: str) -> Address:
        return Address(self.world.address(name), 2379)

    def peer_url(self, name: str) -> str:
        return f"http://{self.world.address(name)}:2380"

    def at(self, names: str) -> EtcdClient:
        return client_of(self.world, *map(self.address, names), timeout_s=10)

    async def start(self, names: str, **changes: object) -> None:
        for name in names:
            await start_member(self.world, replace(self.configs[name], **changes))

    async def join(self, name: str, names: str) -> None:
        """Start a member that was added, and wait until it has published its name."""
        self.configs[name] = configs(self.world, list(names), initial_cluster_state="existing", **self._settings)[name]
        await self.start(name)
        with trio.fail_after(20):
            while name not in await self.members(names[0]):
                await trio.sleep(0.1)

    async def restore(self, host: Host, *, task_status: trio.TaskStatus[None]) -> None:
        """Replace a member's journal by that of an empty store."""
        origin = Origin(host.node, member._configuration(self.configs[host.node]))
        await found_cluster(host, origin, EtcdMachine(), directory=JOURNAL_DIRECTORY)
        task_status.started()
        await trio.sleep_forever()

    async def members(self, at: str) -> dict[str, Member]:
        return {one.name: one for one in await self.at(at).member_list()}

    async def leader(self, at: str) -> str:
        await self.at(at).range(b"k")
        leader = (await self.at(at).status(self.address(at))).leader
        return next(name for name, one in (await self.members(at)).items() if one.id == leader)

    async def keys(self, at: str) -> list[bytes]:
        return [kv.key for kv in (await self.at(at).range(b"\0", b"\0")).kvs]

    async def wait_healthy(self) -> None:
        await trio.sleep(HEALTH_ELECTIONS + 1)

    async def wait_exit(self, name: str) -> None:
        with trio.fail_after(5):
            while await self._is_serving(name):
                await trio.sleep(0.1)

    async def _is_serving(self, name: str) -> bool:
        try:
            await self.at(name).status(self.address(name))
        except EtcdError:
            return False
        return True


@asynccontextmanager
async def operated(names: str = "abc", seed: int = 1, **settings: object) -> AsyncIterator[Operator]:
    """Run a cluster under the monitors of consensus. Raises ReportedError if they report a violation."""
    findings, ledger = Findings(lambda _sighting: None), Ledger()
    with patched(RaftMonitor(findings, ledger).patches()), patched(QuorumMonitor(findings, ledger).patches()):
        async with FakeWorld(seed=seed) as world:
            operator = Operator(world, names, settings)
            await operator.start(names)
            await operator.wait_healthy()
            await operator.at(names).put(b"first", b"")
            yield operator
    if findings.violations:
        raise ReportedError(findings.violations[0])


async def assert_refused(call: object, status: GrpcStatus) -> None:
    with pytest.raises(EtcdError) as refusal:
        await call
    assert (refusal.value.code, refusal.value.message, refusal.value.definite) == (status.code, status.message, True)


@both_behaviours
async def test_a_dead_member_is_removed_before_its_replacement_is_added(*, is_hardened: bool) -> None:
    async with operated(is_hardened=is_hardened, snapshot_every=4) as cluster:
        old = (await cluster.members("a"))["c"]
        await cluster.world.kill("c")
        await cluster.leader("a")
        await assert_refused(cluster.at("a").member_add(cluster.peer_url("d")), errors.UNHEALTHY)
        assert [one.name for one in await cluster.at("a").member_remove(old.id)] == ["a", "b"]
        await assert_refused(cluster.at("a").member_remove(old.id), errors.MEMBER_NOT_FOUND)
        await assert_refused(cluster.at("a").member_add(cluster.peer_url("b")), errors.PEER_URL_EXISTS)
        await cluster.start("c")
        await cluster.wait_exit("c")

        new = (await cluster.at("b").member_add(cluster.peer_url("c"))).member
        assert (new.name, new.id == old.id) == ("", False)
        await assert_refused(cluster.at("b").member_add(cluster.peer_url("d")), errors.NOT_ENOUGH_STARTED)
        await cluster.world.wipe("c")
        await cluster.join("c", "abc")
        statuses = [await cluster.at(name).status(cluster.address(name)) for name in "ac"]
        assert (statuses[1].member_id, statuses[1].header.cluster_id) == (new.id, statuses[0].header.cluster_id)
        await cluster.world.kill("a")
        assert await cluster.keys("c") == [b"first"]


@both_behaviours
async def test_a_learner_serves_little_until_it_is_promoted(*, is_hardened: bool) -> None:
    async with operated("a", is_hardened=is_hardened) as cluster:
        client = cluster.at("a")
        learner = (await client.member_add(cluster.peer_url("b"), is_learner=True)).member
        await assert_refused(client.member_add(cluster.peer_url("c"), is_learner=True), errors.TOO_MANY_LEARNERS)
        await assert_refused(client.member_promote(learner.id), errors.LEARNER_NOT_READY)
        await cluster.join("b", "ab")
        await assert_refused(cluster.at("b").put(b"k", b""), errors.NOT_FOR_LEARNER)
        await assert_refused(client.move_leader(cluster.address("a"), learner.id), errors.BAD_TRANSFEREE)
        assert (await cluster.at("b").range(b"first", serializable=True)).count == 1
        assert (await cluster.at("b").status(cluster.address("b"))).is_learner
        assert not any(one.is_learner for one in await client.member_promote(learner.id))
        await assert_refused(client.member_promote(learner.id), errors.NOT_A_LEARNER)
        await client.move_leader(cluster.address("a"), learner.id)
        await assert_refused(client.move_leader(cluster.address("a"), learner.id), errors.NOT_LEADER)
        assert await cluster.leader("a") == "b"
        assert await client.lease_keepalive((await client.lease_grant(60)).id) == 60


@both_behaviours
async def test_the_leader_removes_itself_and_exits(*, is_hardened: bool) -> None:
    async with operated(is_hardened=is_hardened) as cluster:
        leader = await cluster.leader("a")
        others = "abc".replace(leader, "")
        await cluster.at(leader).member_remove((await cluster.members("a"))[leader].id)
        await cluster.wait_exit(leader)
        assert await cluster.leader(others[0]) in others
        assert sorted(await cluster.members(others[1])) == list(others)


@both_behaviours
async def test_one_survivor_is_forced_into_a_new_cluster_and_grows_again(*, is_hardened: bool) -> None:
    async with operated(is_hardened=is_hardened) as cluster:
        before = (await cluster.at("a").status(cluster.address("a"))).header
        await cluster.keys("a")
        await cluster.at("a").delete_range(b"none")  # its entry takes the commit index to the disk
        for name in "abc":
            await cluster.world.kill(name)
        await cluster.start("a", force_new_cluster=True)
        await cluster.at("a").put(b"second", b"")
        after = (await cluster.at("a").status(cluster.address("a"))).header
        assert (after.cluster_id, after.member_id) == (before.cluster_id, before.member_id)
        await cluster.start("b")
        await cluster.wait_exit("b")

        await cluster.world.kill("a")
        await cluster.start("a")
        await cluster.at("a").member_add(cluster.peer_url("d"))
        await trio.sleep(3)
        assert not (await cluster.at("a").status(cluster.address("a"))).leader, "one of two is no majority"
        await cluster.join("d", "ad")
        assert await cluster.keys("d") == [b"first", b"second"]


async def test_without_the_strict_check_a_member_too_many_costs_the_quorum() -> None:
    async with operated(strict_reconfig_check=False) as cluster:
        await cluster.world.kill("c")
        await cluster.leader("a")
        await cluster.at("a").member_add(cluster.peer_url("d"))
        with pytest.raises(EtcdError):
            await cluster.at("ab").put(b"unknown", b"")
        await cluster.join("d", "abcd")
        assert b"first" in await cluster.keys("d")


@pytest.mark.parametrize("wiped", ["a", "d"])
async def test_a_member_that_loses_its_disk_after_a_change_keeps_its_identity(wiped: str) -> None:
    async with operated() as cluster:
        await cluster.at("a").member_add(cluster.peer_url("d"))
        await cluster.join("d", "abcd")
        await cluster.at("b").member_remove((await cluster.members("b"))["c"].id)
        await cluster.world.kill(wiped)
        await cluster.world.wipe(wiped)
        await start_member(cluster.world, configs(cluster.world, list("abd"))[wiped])
        await cluster.wait_healthy()
        status, expected = [await cluster.at(name).status(cluster.address(name)) for name in (wiped, "b")]
        assert (status.member_id, status.is_learner) == ((await cluster.members("b"))[wiped].id, False)
        assert status.header.cluster_id == expected.header.cluster_id
        assert await cluster.keys(wiped) == [b"first"]


async def test_a_member_moves_to_its_updated_peer_url() -> None:
    async with operated() as cluster:
        address = f"{cluster.world.address('c')}:2390"
        await cluster.at("a").member_update((await cluster.members("a"))["c"].id, f"http://{address}")
        await cluster.world.kill("c")
        await cluster.start("c", members=cluster.configs["c"].members | {"c": address})
        await cluster.world.kill("a")
        assert await cluster.keys("c") == [b"first"]


async def test_a_member_that_was_not_added_cannot_join() -> None:
    async with operated() as cluster:
        with pytest.RaisesGroup(pytest.RaisesExc(JoinError, match="add it first"), flatten_subgroups=True):
            await cluster.join("d", "abcd")


async def test_invalid_peer_urls_are_refused() -> None:
    async with operated("a") as cluster:
        ip = cluster.world.address("b")
        for url in ("", ip, f"http://{ip}", f"ftp://{ip}:1", f"http://{ip}:1/path", f"http://{ip}:99999", "http://:1"):
            await assert_refused(cluster.at("a").member_add(url), errors.BAD_MEMBER_URLS)


async def test_the_stock_engine_refuses_changes() -> None:
    async with operated("ab", engine="pysyncobj-stock") as cluster:
        with pytest.raises(EtcdError, match="pysyncobj-stock cannot change its members"):
            await cluster.at("a").member_add(cluster.peer_url("c"))


async def test_a_majority_of_restored_members_ignores_one_with_the_abandoned_history() -> None:
    async with operated() as cluster:
        for _ in range(2):  # the same state twice
            for name in "ab":
                await cluster.world.kill(name)
            for name in "ab":
                await cluster.world.start(name, cluster.restore, process="etcd")
                await cluster.world.kill(name)
            await cluster.start("ab")
            await cluster.at("ab").put(b"second", b"")
            assert await cluster.keys("a") == [b"second"]
        await cluster.wait_healthy()
        assert not (await cluster.at("c").status(cluster.address("c"))).leader
        await cluster.world.kill("c")
        await cluster.world.wipe("c")
        await cluster.start("c")
        await cluster.wait_healthy()
        assert await cluster.keys("c") == [b"second"]


@pytest.mark.parametrize("release", ["3edf6ea", "dd3a76e"])
async def test_the_disks_of_a_release_open_before_and_after_a_change(release: str) -> None:
    """Each journal has a snapshot and some entries after it, which together hold eight keys."""
    keys = [b"k%d" % number for number in range(8)]
    async with FakeWorld(seed=1) as world:
        cluster = Operator(world, "abc", {})
        for name in "abc":
            await world.disk(name, "etcd").replace(
                "raft/journal", (_RELEASES / release / "journals" / name).read_bytes()
            )
        await cluster.start("abc")
        await cluster.wait_healthy()
        await cluster.at("a").member_add(cluster.peer_url("d"))
        await cluster.join("d", "abcd")
        await cluster.at("a").member_remove((await cluster.members("a"))["c"].id)
        for name in "abd":
            await world.kill(name)
        await cluster.start("ad")
        assert [await cluster.keys(name) for name in "ad"] == [keys, keys]
        assert list(await cluster.members("a")) == ["a", "b", "d"]


async def _add_a_voter(cluster: Operator) -> None:
    await cluster.at("a").member_add(cluster.peer_url("d"))


async def _write_with_a_learner(cluster: Operator) -> None:
    leader = await cluster.leader("a")
    await cluster.at(leader).member_add(cluster.peer_url("d"), is_learner=True)
    await cluster.join("d", "abcd")
    cluster.world.partition([leader, "d"], "abc".replace(leader, ""))
    with suppress(EtcdError):
        await cluster.at(leader).put(b"k", b"")


async def _remove_the_leader_without_a_follower(cluster: Operator) -> None:
    leader = await cluster.leader("a")
    await cluster.world.kill("abc".replace(leader, "")[0])
    with suppress(EtcdError):
        await cluster.at(leader).member_remove((await cluster.members(leader))[leader].id)


async def _remove_during_an_election(cluster: Operator) -> None:
    dead = (await cluster.members("a"))["c"].id
    for name in "abc":
        await cluster.world.kill(name)
    await cluster.start("ab")
    async with trio.open_nursery() as nursery:  # both ask, so that the new leader has a request at once
        for name in "ab":
            nursery.start_soon(_try_to_remove, cluster.at(name), dead)


async def _try_to_remove(client: EtcdClient, member_id: int) -> None:
    with suppress(EtcdError):
        await client.member_remove(member_id)


async def _restart_from_a_snapshot(cluster: Operator) -> None:
    await cluster.at("a").member_add(cluster.peer_url("d"), is_learner=True)
    for _ in range(12):
        await cluster.at("a").put(b"k", b"")
        await trio.sleep(0.1)
    await cluster.world.kill("b")
    await cluster.start("b")
    await cluster.keys("b")


async def _force_a_new_cluster(cluster: Operator) -> None:
    await cluster.at("a").put(b"k", b"")
    await cluster.world.kill("a")
    await cluster.start("a", force_new_cluster=True)


_EXPOSED_BY: dict[MutantName, tuple[Callable[[Operator], Awaitable[None]], str]] = {
    "changes-overlap": (_add_a_voter, "changed the members again"),
    "change-before-first-commit": (_remove_during_an_election, "before it committed an entry of its term"),
    "learner-counted": (_write_with_a_learner, "without a majority"),
    "removed-leader-counted": (_remove_the_leader_without_a_follower, "without a majority"),
    "snapshot-forgets-members": (_restart_from_a_snapshot, "does not use the latest configuration"),
    "forced-cluster-drops-log": (_force_a_new_cluster, "without the committed entries"),
}


@pytest.mark.parametrize("name", _EXPOSED_BY)
async def test_the_monitors_report_a_procedure_only_with_a_mutant(name: MutantName) -> None:
    procedure, reason = _EXPOSED_BY[name]
    settings = {"strict_reconfig_check": False, "snapshot_every": 4 if "snapshot" in name else 1000}
    async with operated(**settings) as cluster:
        await procedure(cluster)
    with planted(name), pytest.raises(ReportedError, match=reason):
        async with operated(**settings) as cluster:
            await procedure(cluster)
