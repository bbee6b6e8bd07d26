"""The requests of a client that acquires locks: it fences its writes, and releases a lock when in doubt."""

from __future__ import annotations

from collections import Counter
from itertools import count
from typing import Any

from ha.cluster.workloads.lock import LockRequests
from ha.cluster.workloads.store_driver import TTL_S
from ha.history import Operation
from ha.history.store import Delete, LeaseGrant, LeaseKeepAlive, Put, StoreAnswer, StoreCall, Txn
from ha.world import Random

TAKEN = StoreAnswer(7, succeeded=True, responses=[StoreAnswer()])
NOT_TAKEN = StoreAnswer(7, responses=[StoreAnswer()])


def make_generator(seed: int = 1) -> LockRequests:
    values = count()
    return LockRequests(["lock/0", "lock/1"], Random(seed), lambda: f"v{next(values)}")


def respond(generator: LockRequests, at_s: float, answer: StoreAnswer | None, **more: Any) -> Any:
    """Answer the next request, and return it."""
    request = generator.next(at_s)
    call = StoreCall(member="etcd-1", request=request, answer=answer, refusal=more.pop("refusal", None))
    fields: Any = {"type": "txn", "outcome": "info" if answer is None else "ok", **more}
    generator.update(
        Operation(workload="lock", client=0, key="k", invoked_s=at_s, completed_s=at_s, store=call, **fields)
    )
    return request


def holding(seed: int = 1) -> LockRequests:
    generator = make_generator(seed)
    assert isinstance(respond(generator, 0.0, StoreAnswer(1, ttl_s=TTL_S)), LeaseGrant)
    assert isinstance(respond(generator, 0.1, TAKEN), Txn)
    assert generator.token == 7
    return generator


def test_a_lock_is_acquired_with_a_lease_if_its_key_does_not_exist() -> None:
    generator = make_generator()
    grant = respond(generator, 0.0, StoreAnswer(1, ttl_s=TTL_S))
    taking = respond(generator, 0.1, NOT_TAKEN)
    assert taking.compare[0].operand == 0
    assert (taking.success[0].key, taking.success[0].lease) == (taking.compare[0].key, grant.lease)
    assert generator.token is None


def test_the_writes_of_a_holder_are_fenced_with_its_token() -> None:
    generator = holding()
    write = generator.next(0.2)
    assert isinstance(write, Txn)
    assert (write.compare[0].target, write.compare[0].operand) == ("create", 7)
    assert isinstance(write.success[0], Put)
    assert write.success[0].key == f"{write.compare[0].key}/guarded"


def test_the_lease_is_renewed_in_time() -> None:
    generator = holding()
    assert isinstance(respond(generator, TTL_S / 3 + 0.1, StoreAnswer(ttl_s=TTL_S)), LeaseKeepAlive)
    assert isinstance(generator.next(2 * TTL_S / 3), Txn), "the time counts from the request"
    assert isinstance(generator.next(2 * TTL_S / 3 + 0.2), LeaseKeepAlive)


def test_a_lock_is_given_up_when_its_lease_may_have_expired() -> None:
    generator = holding()
    assert isinstance(respond(generator, TTL_S / 2, None), LeaseKeepAlive)
    assert generator.token == 7, "a renewal without a response can be repeated"
    assert isinstance(generator.next(float(TTL_S)), LeaseGrant)
    assert generator.token is None


def test_a_lock_is_given_up_after_a_rejection_or_an_unknown_outcome() -> None:
    denied = holding()
    respond(denied, TTL_S / 2, None, refusal="lease-not-found", outcome="fail")
    assert isinstance(denied.next(TTL_S / 2), LeaseGrant)
    superseded = holding()
    respond(superseded, 0.2, NOT_TAKEN)
    assert superseded.token is None
    unknown = make_generator()
    respond(unknown, 0.0, StoreAnswer(1, ttl_s=TTL_S))
    respond(unknown, 0.1, None)
    assert isinstance(unknown.next(0.2), LeaseGrant)


def test_a_lock_is_released_in_three_ways() -> None:
    ways: Counter[str] = Counter()
    for seed in range(40):
        generator, request = holding(seed), None
        while generator.token is not None:
            request = respond(generator, 0.2, TAKEN)
        assert request is not None
        ways[type(request).__name__] += 1
        assert not isinstance(request, Txn) or isinstance(request.success[0], Delete)
    assert ways.keys() == {"Txn", "LeaseRevoke", "LeaseGrant"}
    assert min(ways.values()) >= 3
