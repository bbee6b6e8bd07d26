import pytest
import trio

from ha.model.controlplane.controller_manager.pod_owner import Expectations

pytestmark = pytest.mark.usefixtures("autojump_clock")


async def test_a_creation_counts_until_the_informer_shows_the_pod() -> None:
    expectations = Expectations()
    expectations.expect_creation("owner", "a")
    expectations.expect_creation("owner", "b")
    assert expectations.missing("owner", []) == 2
    assert expectations.missing("owner", ["a"]) == 1
    expectations.end_creation("owner", "b")
    assert expectations.missing("owner", []) == 1
    assert expectations.missing("another", []) == 0


async def test_a_deletion_counts_until_it_ends() -> None:
    expectations = Expectations()
    expectations.expect_deletion("owner", "u1")
    assert expectations.deleting("owner") == {"u1"}
    expectations.end_deletion("owner", "u1")
    assert expectations.deleting("owner") == set()


async def test_each_expectation_expires() -> None:
    expectations = Expectations()
    assert expectations.expires_in_s("owner") is None
    expectations.expect_creation("owner", "a")
    await trio.sleep(10)
    expectations.expect_deletion("owner", "u1")
    assert expectations.expires_in_s("owner") == pytest.approx(20, abs=0.01)
    await trio.sleep(expectations.expires_in_s("owner") or 0)
    assert expectations.missing("owner", []) == 0
    assert expectations.deleting("owner") == {"u1"}
    await trio.sleep(10)
    assert expectations.expires_in_s("owner") is None


async def test_an_owner_that_is_gone_has_no_expectations() -> None:
    expectations = Expectations()
    expectations.expect_creation("owner", "a")
    expectations.expect_deletion("owner", "u")
    expectations.forget("owner")
    assert (expectations.missing("owner", []), expectations.deleting("owner")) == (0, set())
