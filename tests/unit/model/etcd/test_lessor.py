from math import inf

import pytest

from ha.model.etcd.api import LeaseGrantRequest, LeaseRevokeRequest
from ha.model.etcd.commands import encode
from ha.model.etcd.lessor import Lessor
from ha.model.etcd.machine import EtcdMachine


class LessorHarness:
    """A lessor with a manual clock. Counts the calls of `changed`."""

    def __init__(self) -> None:
        self.now_s = 100.0
        self.changes = 0
        self.machine = EtcdMachine()
        self.lessor = Lessor(self.machine, clock=lambda: self.now_s, changed=self.record_change)

    def record_change(self) -> None:
        self.changes += 1

    def grant(self, lease: int, ttl_s: int) -> None:
        self.machine.apply(1, encode(LeaseGrantRequest(ttl_s, lease)))


@pytest.fixture
def harness() -> LessorHarness:
    return LessorHarness()


def test_new_leader_extends_every_lease_by_its_ttl_and_one_election(harness: LessorHarness) -> None:
    harness.grant(7, 10)
    assert harness.lessor.next_expiry_s == inf
    harness.lessor.promote(2, extend_s=1.5)
    assert harness.lessor.next_expiry_s == 111.5
    assert harness.lessor.remaining_s(7) == 11.5


def test_granted_lease_expires_after_its_ttl(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    harness.changes = 0
    harness.grant(7, 10)
    assert harness.lessor.next_expiry_s == 110
    assert harness.changes == 1


def test_expired_lease_is_reported_once_and_cannot_be_renewed(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    harness.grant(7, 10)
    harness.now_s = 110
    assert harness.lessor.renew(7) is None
    assert harness.lessor.expire() == [7]
    assert harness.lessor.expire() == []
    assert harness.lessor.is_expiring(7)
    assert harness.lessor.renew(7) is None


def test_renewal_restarts_the_ttl(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    harness.grant(7, 10)
    harness.now_s = 109
    assert harness.lessor.renew(7) == 10
    harness.now_s = 118.9
    assert harness.lessor.expire() == []
    harness.now_s = 119
    assert harness.lessor.expire() == [7]


def test_revoked_lease_does_not_expire(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    harness.grant(7, 10)
    harness.machine.apply(2, encode(LeaseRevokeRequest(7)))
    assert harness.lessor.next_expiry_s == inf
    assert harness.lessor.renew(7) is None
    assert harness.lessor.remaining_s(7) is None


def test_demoted_lessor_expires_nothing(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    harness.grant(7, 10)
    harness.lessor.demote()
    harness.now_s = 1000
    assert harness.lessor.expire() == []
    assert harness.lessor.term is None
    harness.grant(8, 10)
    assert harness.lessor.next_expiry_s == inf


def test_leases_expire_in_order(harness: LessorHarness) -> None:
    harness.lessor.promote(2, extend_s=1)
    for lease, ttl_s in ((1, 30), (2, 10), (3, 20)):
        harness.grant(lease, ttl_s)
    harness.now_s = 200
    assert harness.lessor.expire() == [2, 3, 1]
