"""Faults that overlap on one node compose: each one holds for its whole duration, and then everything runs again."""

from __future__ import annotations

from itertools import product
from random import Random
from typing import NamedTuple

import msgspec
import pytest
import trio

from ha.chaos import Injector
from ha.cluster.cluster import Cluster
from ha.cluster.plan import plan
from ha.cluster.view import View
from ha.experiment.judge import fault_records
from ha.experiment.manual_faults import ManualFaults
from ha.history import Event, FaultEvent, ProcessRestart
from ha.history.result import FaultRecord
from ha.spec import Etcd, Fault, LogLine, NodeGroup, Target, Topology
from ha.spec.faults import is_crash
from ha.spec.timings import FAST
from ha.world.sim import open_world, simulate

NODE = "etcd-1"
PROCESSES = ("etcd", "kubelet")
TOPOLOGY = Topology(name="one", nodes=[NodeGroup(role="etcd", count=1)], etcd=Etcd(topology="external"), timings=FAST)
KINDS = [
    *product(("kill", "stop", "pause", "restart"), (None, *PROCESSES)),
    *product(("wipe-disk",), (None, "etcd")),
]


class Sample(NamedTuple):
    at_s: float
    present: set[str]
    paused: set[str]


def fault(name: str, component: str | None, at_s: float, for_s: float) -> Fault:
    target = Target(select=NODE, component=component)
    return Fault(fault=name, target=target, at_s=at_s, for_s=None if name == "restart" else for_s)


def run(*faults: Fault, load_s: float, topology: Topology = TOPOLOGY) -> tuple[list[FaultRecord], list[Sample]]:
    """Return the records of the faults, and the process table of the node every 20 ms."""
    events: list[Event] = []
    samples: list[Sample] = []

    async def main() -> None:
        async with open_world(nodes=[NODE], seed=1) as world, world.client("test") as host:
            cluster = Cluster(world, plan(topology, {NODE: world.address(NODE)}, cluster_token="t"))

            async def sample() -> None:
                await trio.sleep(0.01)
                while True:
                    samples.append(Sample(now_s(), {one.name for one in world.running(NODE)}, set(world.paused(NODE))))
                    await trio.sleep(0.02)

            def now_s() -> float:
                return trio.current_time() - start

            async with trio.open_nursery() as nursery:
                await nursery.start(cluster.supervise)
                await cluster.boot_all()
                await cluster.wait_ready(host, timeout_s=30)
                start = trio.current_time()
                nursery.start_soon(sample)
                injector = Injector(cluster, View(host, cluster.plan), Random(1), emit=events.append, now_s=now_s)
                await injector.run(faults, load_s=load_s)
                nursery.cancel_scope.cancel()

    simulate(main, seed=1)
    return fault_records(events), samples


def assert_holds(one: Fault, samples: list[Sample]) -> None:
    if one.for_s is None or is_crash(one):
        return
    hit = {one.target.component} if one.target.component else set(PROCESSES)
    for sample in samples:
        if one.at_s < sample.at_s < one.at_s + one.for_s:
            allowed = sample.paused if one.fault == "pause" else set()
            assert sample.present & hit <= allowed, (one, sample)


def assert_composes(first: Fault, second: Fault) -> None:
    records, samples = run(first, second, load_s=5)
    assert_holds(first, samples)
    assert_holds(second, samples)
    assert samples[-1][1:] == (set(PROCESSES), set()), (first, second)
    assert records[0].error is None, (first, second)
    # A process that is between two starts cannot be killed, and an empty disk cannot be wiped.
    is_covered = not is_crash(first) and second.at_s < first.at_s + (first.for_s or 0)
    if second.fault in ("pause", "stop") or (is_covered and first.fault != "wipe-disk"):
        assert records[1].error is None, (first, second)


@pytest.mark.parametrize("inner", KINDS, ids=str)
@pytest.mark.parametrize("outer", [("pause", None), ("pause", "etcd"), ("kill", None), ("stop", "etcd")], ids=str)
def test_a_short_fault_does_not_end_a_long_one(outer: tuple[str, str | None], inner: tuple[str, str | None]) -> None:
    assert_composes(fault(*outer, 0.1, 2), fault(*inner, 0.5, 0.3))


@pytest.mark.slow
@pytest.mark.parametrize("first", KINDS, ids=str)
@pytest.mark.parametrize(("at_s", "for_s"), [(0.5, 0.3), (0.5, 2), (1.1, 1)], ids=["inside", "across", "adjacent"])
def test_every_pair_of_faults_composes(first: tuple[str, str | None], at_s: float, for_s: float) -> None:
    for second in KINDS:
        assert_composes(fault(*first, 0.1, 1), fault(*second, at_s, for_s))


def test_a_node_that_boots_during_a_pause_starts_paused() -> None:
    records, samples = run(fault("kill", None, 0.1, 1), fault("pause", None, 0.5, 2), load_s=4)
    assert {(*sample.present, *sample.paused) for sample in samples if 1.2 < sample.at_s < 2.5} == {("kubelet",) * 2}
    assert all(record.attested for record in records)


@pytest.mark.parametrize(("process", "by"), [("etcd", "kubelet"), ("kubelet", "init system")])
def test_the_restart_of_a_killed_process_is_timed_when_it_happens(process: str, by: str) -> None:
    [record], _ = run(fault("kill", process, 0.1, 3), load_s=4)
    [restart] = record.restarts
    assert (restart.process, restart.by) == (f"{NODE}/{process}", by)
    assert 0.1 <= restart.after_s <= 0.5 + FAST.container_backoff


def test_a_restart_that_another_fault_delays_has_its_true_time() -> None:
    (stopped, killed), _ = run(fault("stop", "kubelet", 0.1, 3), fault("kill", "etcd", 1.1, 0.5), load_s=5)
    assert (stopped.attested, killed.attested, stopped.restarts) == (True, True, [])
    assert 2.2 <= killed.restarts[0].after_s <= 3


@pytest.mark.parametrize("process", PROCESSES)
def test_a_stopped_process_comes_back_without_a_back_off(process: str) -> None:
    timings = msgspec.structs.replace(FAST, container_backoff=10, container_backoff_max=300)
    again = msgspec.structs.replace(fault("stop", process, 0.1, 0.5), every_s=1.5)
    records, samples = run(again, load_s=4.5, topology=msgspec.structs.replace(TOPOLOGY, timings=timings))
    assert [record.attested for record in records] == [True] * 3
    assert all(process in sample.present for sample in samples if sample.at_s % 1.5 > 0.7)


@pytest.mark.parametrize(("load_s", "is_attested"), [(3.0, False), (6.0, True)])
def test_a_fault_that_begins_too_late_for_its_duration_is_not_attested(load_s: float, *, is_attested: bool) -> None:
    late = msgspec.structs.replace(
        fault("pause", None, 0.2, 2.5), when=LogLine(process="kubelet", log="container started")
    )
    (_, record), _ = run(fault("kill", None, 0.1, 1), late, load_s=load_s)
    assert record.evidence
    assert record.attested == is_attested


def test_manual_faults_compose_and_a_crash_ends_with_the_restart() -> None:
    async def main() -> None:
        async with open_world(nodes=[NODE], seed=1) as world, world.client("test") as host:
            cluster = Cluster(world, plan(TOPOLOGY, {NODE: world.address(NODE)}, cluster_token="t"))
            await cluster.boot_all()
            await cluster.wait_ready(host, timeout_s=30)
            manual, events = ManualFaults(cluster, host, trio.current_time), []
            manual.on_event = events.append
            with trio.fail_after(1):
                await manual.run(fault("kill", "etcd", 0, 60))
            assert [type(event) for event in events] == [FaultEvent, ProcessRestart, FaultEvent]
            async with trio.open_nursery() as nursery:
                nursery.start_soon(manual.run, fault("pause", None, 0, 60))
                await manual.run(fault("pause", None, 0, 1))
                assert world.paused(NODE) == list(PROCESSES)
                nursery.cancel_scope.cancel()
            assert world.paused(NODE) == []

    simulate(main, seed=1)


@pytest.mark.parametrize(("behaviour", "ends_s"), [("upstream", 19.5), ("hardened", 25)])
def test_pause_ends_when_the_kubelet_replaces_the_process(behaviour: str, ends_s: float) -> None:
    """Eight probes time out after 2 s each, and the grace period is 3 s."""
    topology = msgspec.structs.replace(TOPOLOGY, behaviour=behaviour)
    (record,), samples = run(fault("pause", "etcd", 3, 25), load_s=29, topology=topology)
    assert record.attested
    assert record.undone_s - record.injected_s == pytest.approx(ends_s, abs=0.6)
    assert ("replaced" in record.undo_evidence) == (behaviour == "upstream")
    after = [sample for sample in samples if sample.at_s > record.undone_s + 0.5]
    assert after
    assert all("etcd" in sample.present - sample.paused for sample in after)
