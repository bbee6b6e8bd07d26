from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

import pytest
import trio
import trio.testing

from ha.model.etcd.api import Compare, LeaseGrantRequest, PutRequest, RangeRequest, TxnRequest, request_ops
from ha.model.etcd.errors import EtcdError, EtcdTimeoutError, EtcdUnavailableError
from ha.model.etcd.service import EtcdService
from ha.model.raft import NoLeaderError, OutcomeUnknownError, OverloadedError, RequestTimeoutError, TooLargeError
from tests.unit.model.etcd.replica import LocalReplica, make_service


@asynccontextmanager
async def running_service() -> AsyncIterator[tuple[EtcdService, LocalReplica]]:
    """Run the service of a leader. Its lessor is active."""
    service, replica = make_service()
    async with trio.open_nursery() as nursery:
        await nursery.start(service.run)
        await trio.testing.wait_all_tasks_blocked()
        yield service, replica
        nursery.cancel_scope.cancel()


async def test_read_waits_for_a_barrier_unless_it_is_serializable() -> None:
    service, replica = make_service()
    await service.range(RangeRequest(b"a"))
    assert replica.barriers == 1
    await service.range(RangeRequest(b"a", serializable=True))
    assert replica.barriers == 1


async def test_read_only_transaction_is_not_proposed() -> None:
    service, replica = make_service()
    await service.txn(TxnRequest(success=request_ops([RangeRequest(b"a")])))
    await service.txn(TxnRequest(success=request_ops([RangeRequest(b"a", serializable=True)])))
    assert (replica.barriers, replica.proposed) == (1, [])


async def test_transaction_without_operations_is_linearizable() -> None:
    """No operation in it is serializable."""
    service, replica = make_service()
    assert (await service.txn(TxnRequest(compare=[Compare(b"a")]))).succeeded
    assert (replica.barriers, replica.proposed) == (1, [])


async def test_invalid_request_is_not_proposed() -> None:
    service, replica = make_service()
    with pytest.raises(EtcdError, match="key is not provided") as caught:
        await service.put(PutRequest())
    assert caught.value.definite
    assert replica.proposed == []


@pytest.mark.parametrize(
    ("fault", "message", "definite"),
    [
        (NoLeaderError(), "etcdserver: no leader", True),
        (TooLargeError(), "etcdserver: request is too large", True),
        (OverloadedError(), "etcdserver: too many requests", True),
        (OutcomeUnknownError(), "etcdserver: request timed out", False),
        (RequestTimeoutError(), "etcdserver: request timed out", False),
    ],
)
async def test_consensus_errors_are_reported_as_etcd_does(fault: Exception, message: str, *, definite: bool) -> None:
    service, replica = make_service()
    replica.fault = fault
    with pytest.raises(EtcdError) as caught:
        await service.put(PutRequest(b"a"))
    assert (caught.value.message, caught.value.definite) == (message, definite)
    assert (service.proposals_failed, service.proposals_pending) == (1, 0)


@pytest.mark.parametrize("earlier", [[], [("follower", None), ("leader", "a")]])
async def test_leaderless_time_starts_when_the_leader_is_lost(
    autojump_clock: trio.abc.Clock, earlier: list[tuple[str, str | None]]
) -> None:
    """It is also correct just after the loss, when only the replica has noticed, and after earlier losses."""
    async with running_service() as (service, replica):
        for role, leader in earlier:
            replica.become(role, term=1, leader=leader)
            await trio.testing.wait_all_tasks_blocked()
        await trio.sleep(100)
        replica.become("follower", term=2, leader=None)
        assert service.leaderless_s() == 0
        await trio.sleep(1)
        assert service.leaderless_s() == pytest.approx(1)


async def test_member_without_a_leader_soon_rejects_requests_immediately(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        replica.become("follower", term=2, leader=None)
        replica.stalled = True
        await trio.sleep(2.1)
        started_s = trio.current_time()
        with pytest.raises(EtcdUnavailableError) as caught:
            await service.put(PutRequest(b"a"))
        assert caught.value.definite
        assert trio.current_time() == started_s


async def test_changes_of_leader_are_counted(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        assert service.leader_changes == 1
        for leader, term in ((None, 2), ("b", 2), ("c", 3)):
            replica.become("follower", term=term, leader=leader)
            await trio.testing.wait_all_tasks_blocked()
        assert service.leader_changes == 3


async def test_lease_that_is_not_renewed_expires_with_its_keys(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, _):
        granted = await service.lease_grant(LeaseGrantRequest(10))
        await service.put(PutRequest(b"a", lease=granted.id))
        await trio.sleep(9)
        assert await service.lease_keep_alive(granted.id) == 10
        await trio.sleep(9.9)
        assert (await service.range(RangeRequest(b"a"))).count == 1
        await trio.sleep(0.2)
        assert (await service.range(RangeRequest(b"a"))).count == 0
        assert await service.lease_keep_alive(granted.id) == 0
        assert await service.leases() == []


async def test_failed_expiry_is_retried(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(5))
        replica.fault = OverloadedError()
        await trio.sleep(10)
        assert granted.id in service.machine.leases
        replica.fault = None
        await trio.sleep(2)
        assert granted.id not in service.machine.leases


async def test_new_leader_restarts_the_ttl_of_leases(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(5))
        await trio.sleep(4)
        replica.become("follower", term=2, leader="b")
        await trio.sleep(30)
        assert granted.id in service.machine.leases
        replica.become("leader", term=3, leader="a")
        await trio.sleep(5.5)
        assert granted.id in service.machine.leases
        await trio.sleep(1)
        assert granted.id not in service.machine.leases


async def test_re_elected_leader_forgets_pending_expiries(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(5))
        replica.fault = NoLeaderError()
        await trio.sleep(6)
        replica.become("follower", term=2, leader="b")
        await trio.testing.wait_all_tasks_blocked()
        replica.fault = None
        replica.become("leader", term=3, leader="a")
        await trio.sleep(4)
        assert await service.lease_keep_alive(granted.id) == 5


async def test_lease_requests_fail_if_leadership_cannot_be_confirmed(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(60))
        replica.stalled = True
        for asking in (service.lease_keep_alive(granted.id), service.lease_time_to_live(granted.id, keys=False)):
            with pytest.raises(EtcdTimeoutError):
                await asking


async def test_follower_does_not_renew_leases(autojump_clock: trio.abc.Clock) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(5))
        replica.become("follower", term=2, leader="b")
        with pytest.raises(EtcdUnavailableError, match="no leader"):
            await service.lease_keep_alive(granted.id)


async def test_renewal_waits_until_the_new_lessor_is_active(
    autojump_clock: trio.abc.Clock, nursery: trio.Nursery
) -> None:
    async with running_service() as (service, replica):
        granted = await service.lease_grant(LeaseGrantRequest(5))
        replica.become("follower", term=2, leader="b")
        await trio.testing.wait_all_tasks_blocked()
        renewed: list[int] = []

        async def renew() -> None:
            renewed.append(await service.lease_keep_alive(granted.id))

        release = trio.Event()
        propose = replica.propose

        async def slowly(command: bytes) -> object:
            await release.wait()
            return await propose(command)

        replica.propose = slowly  # type: ignore[method-assign]
        replica.become("leader", term=3, leader="a")
        nursery.start_soon(renew)
        await trio.sleep(1)
        assert renewed == []
        release.set()
        await trio.testing.wait_all_tasks_blocked()
        assert renewed == [5]


async def test_reads_through_the_log_propose_an_empty_command() -> None:
    service, replica = make_service(reads="log")
    await service.put(PutRequest(b"k", b"v"))
    revision = service.revision
    assert (await service.range(RangeRequest(b"k"))).kvs[0].value == b"v"
    assert (len(replica.proposed), replica.barriers, service.revision) == (2, 0, revision)
    await service.range(RangeRequest(b"k", serializable=True))
    assert len(replica.proposed) == 2
