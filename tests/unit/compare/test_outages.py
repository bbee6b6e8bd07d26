from __future__ import annotations

from collections.abc import Sequence

import pytest

from ha.compare.outages import _has_stalled, with_outages
from ha.experiment.settling import is_settled
from ha.history import Operation, OperationType
from ha.history.comparison import FailureRun, GroupOutage
from ha.history.result import FaultRecord, Verdict, Window
from ha.spec.comparison import Settling
from ha.spec.load import load_topology

TOPOLOGY = load_topology("external-3", timings="fast")


def request(type_: OperationType, invoked_s: float, completed_s: float, *, ok: bool = True) -> Operation:
    outcome, error = ("ok", None) if ok else ("fail", "refused")
    return Operation(
        workload="w",
        client=0,
        type=type_,
        key="k",
        invoked_s=invoked_s,
        completed_s=completed_s,
        outcome=outcome,
        error=error,
    )


def requests(type_: OperationType, down: Window | None = None) -> list[Operation]:
    """A request every 50 ms for 20 s. Those in `down` fail."""
    times_s = [i / 20 for i in range(400)]
    return [request(type_, at, at + 0.01, ok=not (down and down.start_s <= at < down.end_s)) for at in times_s]


def measure(
    operations: Sequence[Operation],
    for_s: float | None,
    *,
    fault: str = "kill",
    verdict: Verdict = "pass",
    is_short: bool = False,
) -> dict[str, GroupOutage]:
    """The outages of a fault that begins at 1 s."""
    run = FailureRun(round=0, topology="t", experiment="e", seed=1, verdict=verdict, reason="", is_short=is_short)
    record = FaultRecord(
        index=0,
        fault=fault,
        target="",
        nodes=["control-plane-1"],
        injected_s=1.0,
        took_s=5.0,
        undone_s=None if for_s is None else 1.0 + for_s,
        attested=True,
    )
    return with_outages(run, TOPOLOGY, [record], operations, Window(0.0, 20.0)).outages


@pytest.mark.parametrize(
    ("down", "for_s", "until_repair", "at_least_s"),
    [
        (Window(1.0, 6.3), 5.0, True, None),  # from the fault until after the repair
        (Window(1.0, 1.4), 5.0, False, None),  # a failover
        (Window(5.9, 6.3), 5.0, False, None),  # a machine that returns disturbs the others
        (Window(1.0, 1.6), 0.5, False, 0.5),  # the fault was shorter than a failover can be
    ],
)
def test_outage_until_repair_covers_a_long_fault(
    down: Window, for_s: float, at_least_s: float | None, *, until_repair: bool
) -> None:
    found = measure(requests("create", down), for_s)["write"]
    assert (found.until_repair, found.at_least_s) == (until_repair, at_least_s)


def test_fault_must_outlast_a_takeover_to_stop_rollouts_until_repair() -> None:
    short = measure([*requests("create"), request("rollout", 1.0, 4.0)], 2.0)["rollout"]
    long = measure([*requests("create"), request("rollout", 1.0, 12.0)], 10.0)["rollout"]
    assert (short.until_repair, short.at_least_s, long.until_repair) == (False, 2.0, True)


def test_no_takeover_is_under_way_without_writes() -> None:
    found = measure([*requests("create", Window(1.0, 5.2)), request("rollout", 1.5, 6.0)], 4.0)
    assert found["rollout"].until_repair


def test_end_of_a_short_round_is_not_a_repair() -> None:
    found = measure(requests("create", Window(1.0, 20.0)), 19.0, verdict="inconclusive", is_short=True)["write"]
    assert (found.until_repair, found.degraded) == (False, None)
    assert found.at_least_s == pytest.approx(19.0)


def test_busy_machine_shows_no_outage_until_repair() -> None:
    found = measure(requests("create", Window(1.0, 6.3)), 5.0, verdict="inconclusive")["write"]
    assert (found.until_repair, found.at_least_s) == (False, 5.0)


def test_restart_has_no_repair() -> None:
    assert measure(requests("create", Window(1.0, 6.3)), None, fault="restart")["write"].recovered


def test_fault_without_a_request_is_not_observed() -> None:
    found = measure([one for one in requests("create") if not 0.9 < one.invoked_s < 6.1], 5.0)["write"]
    assert not found.observed
    assert not found.recovered
    assert found.unobserved_s == pytest.approx(5.1)


@pytest.mark.parametrize(
    ("until_s", "for_s", "until_repair", "at_least_s"), [(11, 10, True, None), (8, 10, False, None), (3, 2, False, 2)]
)
def test_degradation_until_repair_covers_a_long_fault(
    until_s: float, for_s: float, at_least_s: float | None, *, until_repair: bool
) -> None:
    found = measure(failing_third(until_s), for_s)["write"]
    assert (found.degraded_until_repair, found.degraded_at_least_s) == (until_repair, at_least_s)
    assert found.bad_share == pytest.approx((until_s - 1) / for_s / 3, abs=0.01)


@pytest.mark.parametrize(("until_s", "ended_s"), [(0, 4), (6, 8), (9, 11), (20, 11)])
def test_fault_ends_when_clients_are_calm_or_no_timer_is_pending(until_s: float, ended_s: int) -> None:
    rule = Settling(slow_s=0.2, calm_s=2, hold_s_min=3, writes_s_max=10, hold_s_max=15, resume_s_max=1)
    assert next(s for s in range(20) if is_settled(failing_third(until_s), rule, since_s=1, now_s=s)) == ended_s


def test_only_a_request_that_mostly_waited_for_a_stall_is_left_out() -> None:
    stalls = [Window(1.0, 1.5)]
    assert _has_stalled(request("create", 0.9, 1.6), stalls, 20)
    assert not _has_stalled(request("create", 0.9, 2.9, ok=False), stalls, 20)


def failing_third(until_s: float) -> list[Operation]:
    """Every third request fails, from 1 s on."""
    return [
        request("create", i / 30, i / 30 + 0.01, ok=not (30 <= i < 30 * until_s and i % 3 == 0)) for i in range(600)
    ]


def test_failing_third_is_a_degradation() -> None:
    found = measure(failing_third(11), 10.0)["write"]
    assert found.degraded is not None
    (window,) = found.degraded
    assert (found.longest_s, window.start_s) == (0.0, 0.0)
    assert (window.share, window.length_s) == pytest.approx((1 / 3, 10.0), rel=0.02)
