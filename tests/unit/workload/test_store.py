"""The requests of a store client."""

from __future__ import annotations

from collections import Counter
from itertools import count

import msgspec

from ha.cluster.workloads.store import StoreRequests
from ha.cluster.workloads.store_driver import TTL_S, all_keys
from ha.history import Operation
from ha.history.store import (
    Compact,
    LeaseGrant,
    LeaseKeepAlive,
    LeaseRevoke,
    Put,
    Range,
    StoreAnswer,
    StoreCall,
    StoreRequest,
    Txn,
)
from ha.world import Random

KEYS = ["store/0", "store/1", "store/2"]


def make_generator(seed: int = 1, keys: list[str] = KEYS) -> StoreRequests:
    values = count()
    return StoreRequests("store", 4, keys, Random(seed), lambda: f"v{next(values)}")


def done(request: StoreRequest, answer: StoreAnswer | None, at_s: float = 0.0, **more: object) -> Operation:
    call = StoreCall(member="etcd-1", request=request, answer=answer)
    operation = Operation(
        workload="store", client=4, type="write", key="k", invoked_s=at_s, completed_s=at_s, outcome="ok", store=call
    )
    return msgspec.structs.replace(operation, **more)


def some(kind: type[StoreRequest], generator: StoreRequests) -> StoreRequest:
    """Return the first request of a type."""
    return next(request for request in iter(lambda: generator.next(0.0), None) if isinstance(request, kind))


def test_the_same_random_stream_gives_the_same_requests() -> None:
    first, second, other = (make_generator(1), make_generator(1), make_generator(2))
    requests = [[one.next(0.0) for _ in range(200)] for one in (first, second, other)]
    assert requests[0] == requests[1] != requests[2]


def test_no_value_is_written_twice_and_every_kind_of_request_is_made() -> None:
    generator = make_generator()
    values: list[str] = []
    kinds: Counter[type] = Counter()
    for n in range(2000):
        request = generator.next(0.0)
        kinds[type(request)] += 1
        if not isinstance(request, Compact):  # it would be repeated until it is refused
            generator.update(done(request, StoreAnswer(n + 2, ttl_s=TTL_S, responses=[])))
        ops = [request, *request.success, *request.failure] if isinstance(request, Txn) else [request]
        values += [op.value for op in ops if isinstance(op, Put)]
    assert len(values) == len(set(values))
    assert set(kinds) == {*StoreRequest.__args__} - {LeaseKeepAlive}  # type: ignore[attr-defined]  # the clock does not advance


def test_a_compaction_is_followed_by_reads_that_test_it() -> None:
    """The compacted revision is read, then the one before, then it is compacted again."""
    generator = make_generator()
    generator.update(done(Compact(7), StoreAnswer(20)))
    whole = all_keys("store")
    requests = [generator.next(0.0) for _ in range(3)]
    assert requests == [Range(whole.key, whole.range_end, 7), Range(whole.key, whole.range_end, 6), Compact(7)]


def test_the_first_lease_is_renewed_until_it_no_longer_exists() -> None:
    generator = make_generator()
    grant = some(LeaseGrant, generator)
    assert isinstance(grant, LeaseGrant)
    generator.update(done(grant, StoreAnswer(5, ttl_s=TTL_S), at_s=10.0))
    assert generator.kept_lease == grant.lease
    put = generator.next(10.1)
    assert isinstance(put, Put)
    assert put.lease == grant.lease
    assert generator.next(10.0 + TTL_S / 2) == LeaseKeepAlive(grant.lease)
    generator.update(done(LeaseKeepAlive(grant.lease), StoreAnswer(ttl_s=TTL_S), at_s=12.0))
    assert not isinstance(generator.next(12.1), LeaseKeepAlive)
    gone = StoreCall(member="etcd-1", request=LeaseKeepAlive(grant.lease), refusal="lease-not-found")
    generator.update(done(LeaseKeepAlive(grant.lease), None, outcome="fail", store=gone))
    assert generator.kept_lease is None


def test_a_lease_with_an_unknown_outcome_is_not_used() -> None:
    generator = make_generator()
    grant = some(LeaseGrant, generator)
    generator.update(done(grant, None, outcome="info"))
    assert generator.kept_lease is None


def test_other_leases_are_abandoned_or_revoked() -> None:
    generator = make_generator()
    generator.update(done(some(LeaseGrant, generator), StoreAnswer(5, ttl_s=TTL_S)))
    outcomes = Counter()
    for _ in range(50):
        grant = some(LeaseGrant, generator)
        generator.update(done(grant, StoreAnswer(5, ttl_s=TTL_S)))
        assert isinstance(generator.next(0.0), Put)
        outcomes[isinstance(generator.next(0.0), LeaseRevoke)] += 1
    assert min(outcomes[True], outcomes[False]) > 5


def test_one_key_is_enough() -> None:
    generator = make_generator(keys=["store/0"])
    transactions = []
    for n in range(300):
        request = generator.next(0.0)
        if not isinstance(request, Compact):  # it would be repeated until it is refused
            generator.update(done(request, StoreAnswer(n + 2, ttl_s=TTL_S)))
        if isinstance(request, Txn):
            transactions.append(request)
    branches = [branch for txn in transactions for branch in (txn.success, txn.failure)]
    written = {tuple(op.key for op in branch if isinstance(op, Put)) for branch in branches}
    assert written == {(), ("store/0",)}, "etcd rejects a transaction that writes a key twice"
