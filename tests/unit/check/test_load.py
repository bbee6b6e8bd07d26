"""Signs that the clients or the machine could not keep up."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from ha.check.load import TimerSample, idle_workloads, overload, unsent
from ha.check.standards import MachineSigns
from ha.custom.standards import CustomStandards
from ha.history import ComponentExit, MemberSample, NodeCondition, ReadyChange
from ha.history.result import NodeRecord
from ha.spec.timings import FAST, UPSTREAM
from tests.unit.check.ops import create, op

NODES = [NodeRecord(name="n", role="control-plane", address="127.0.0.1", components=["etcd", "kubelet"])]
READY_S, START_S, FAULT_S = 1.0, 2.0, 5.0


def requests(per_s, taken_s=0.005, until_s=9.0):
    times = [START_S + i / per_s for i in range(int(per_s * (until_s - START_S)))]
    return [create(f"k{i}", "v", i + 1, at_s, at_s + taken_s) for i, at_s in enumerate(times)]


def leads(at_s, term):
    return MemberSample(at_s=at_s, member="n", node="n", reachable=True, term=term, leader="n")


def sign(load=(), events=(), timers=(), timings=FAST):
    return overload(
        load or requests(20),
        events,
        NODES,
        timers,
        timings=timings,
        ready_s=READY_S,
        load_start_s=START_S,
        first_fault_s=FAULT_S,
    )


def test_a_workload_that_pauses_too_long_is_reported():
    load = [create("k", "v", 1, 2.0, 2.1), create("l", "v", 2, 8.0, 8.1)]
    assert idle_workloads(load, 1.0, 9.0, {"register": 6.0}) == []
    assert len(idle_workloads(load, 1.0, 9.0, {"register": 5.0})) == 1
    assert len(idle_workloads(load, 1.0, 9.0, {"other": 5.0})) == 1


def test_requests_missing_before_the_first_fault_are_reported():
    assert unsent(requests(20), {"register": 20.0}, START_S, FAULT_S) is None
    found = unsent(requests(20), {"register": 100.0}, START_S, FAULT_S)
    assert found is not None
    assert "80 %" in found


def test_requests_missing_after_the_first_fault_are_due_to_the_fault():
    assert unsent(requests(20, until_s=FAULT_S), {"register": 20.0}, START_S, FAULT_S) is None


def test_a_closed_loop_has_no_missing_requests():
    assert unsent([], {}, START_S, FAULT_S) is None


def test_a_healthy_run_shows_no_sign():
    timers = [TimerSample(i / 100, 0.2 if i == 700 else 0.001) for i in range(1000)]
    assert sign(events=[leads(0.5, 2), leads(3.0, 2)], timers=timers) is None


@pytest.mark.parametrize(
    "event",
    [
        leads(3.0, 3),
        ComponentExit(at_s=3.0, node="n", process="etcd", pid=7, code=1, signal=None),
        NodeCondition(at_s=3.0, node="n", ready="Unknown"),
        ReadyChange(at_s=3.0, node="n", ready=False),
    ],
)
def test_unrest_counts_before_the_first_fault_only(event):
    later = type(event)(**{field: getattr(event, field) for field in event.__struct_fields__} | {"at_s": 6.0})
    assert sign(events=[leads(0.5, 2), event]) is not None
    assert sign(events=[leads(0.5, 2), later]) is None


def test_the_exit_of_a_pod_is_no_sign():
    assert sign(events=[ComponentExit(at_s=3.0, node="n", process="web-1", pid=7, code=0, signal=None)]) is None


def test_slow_responses_and_outages_of_an_undisturbed_cluster_are_signs():
    assert sign(requests(20, taken_s=0.2)) is not None
    assert sign([one for one in requests(20) if not 3.0 < one.invoked_s < 4.0]) is None, "no client sent a request"
    hanging = create("h", "v", 999, 3.0, 4.0)
    assert sign([*(one for one in requests(20) if not 3.0 < one.invoked_s < 4.0), hanging]) is not None


def test_timers_count_as_late_in_relation_to_the_election_timeout():
    timers = [TimerSample(i / 100, 0.001 if i % 20 else 0.05) for i in range(1000)]
    assert sign(timers=timers) is not None
    assert sign(timers=timers, timings=UPSTREAM) is None


def timers_late_by(late_s, start_s, end_s):
    """Each timer is set when the one before has fired."""
    timers = [TimerSample(0.0, 0.0)]
    while (now_s := timers[-1].at_s) < 20:
        delay_s = late_s if start_s <= now_s < end_s else 0.0007
        timers.append(TimerSample(now_s + 0.01 + delay_s, delay_s))
    return timers


@pytest.mark.parametrize("late_s", [0.004, 0.08, 1.0, 4.0])
def test_a_machine_that_becomes_busy_during_the_fault_is_noticed(late_s):
    assert sign(timers=timers_late_by(late_s, FAULT_S + 1, FAULT_S + 5)) is not None
    assert sign(timers=timers_late_by(0.0015, FAULT_S + 1, FAULT_S + 5)) is None


def test_the_boot_and_the_set_up_of_the_clients_are_no_sign():
    assert sign(timers=timers_late_by(0.04, 0, START_S)) is None
    assert sign(events=[ReadyChange(at_s=START_S - 0.5, node="n", ready=False)]) is None


def test_slow_rollouts_and_failed_service_requests_are_no_sign():
    """They say more about the cluster than about the machine."""
    rollouts = [op("rollout", "r", START_S + i / 100, START_S + i / 100 + 2.0) for i in range(300)]
    failed = [op("service", "s", 2.5 + i / 100, 2.5 + i / 100, "fail") for i in range(200)]
    assert sign([*requests(20), *rollouts, *failed]) is None


@pytest.mark.parametrize(
    ("stops_s", "is_busy"),
    [([6 + i / 10 for i in range(8)], True), ([i / 10 for i in range(15)], False), (range(3, 20, 2), False)],
    ids=["often", "during-the-start", "seldom"],
)
def test_a_cpu_quota_that_often_runs_out_is_a_sign_although_timers_are_punctual(stops_s, is_busy):
    timers = [TimerSample(i / 20, 0.0, sum(stop_s <= i / 20 for stop_s in stops_s)) for i in range(400)]
    of_system = CustomStandards().overload(SimpleNamespace(load_start_s=START_S), MachineSigns(timers, {}, 0))
    assert (sign(timers=timers) is not None) == (of_system is not None) == is_busy
