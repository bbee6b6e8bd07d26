"""The disturbances that each fault imposes on the world."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import pytest

from ha.chaos import Victim
from ha.chaos.actions import Action, DisturbanceAction
from ha.chaos.faults import ACTIONS, Occurrence
from ha.spec import Fault, Target
from ha.spec.faults import FAULT_KINDS
from ha.world import (
    Bandwidth,
    BitFlip,
    ClockOffset,
    ClockRate,
    Cut,
    Delay,
    DiskError,
    DiskFull,
    Disturbance,
    Link,
    Refuse,
    SlowDisk,
)

THERE: tuple[Link, ...] = (("a", "x"), ("a", "y"))
BACK: tuple[Link, ...] = (("x", "a"), ("y", "a"))


def actions(name: str, victims: Sequence[str], others: Sequence[str] = ("x", "y"), **fields: object) -> list[Action]:
    fault = Fault(fault=name, target=Target(select="all"), at_s=1, **fields)  # type: ignore[arg-type]
    hit = [Victim(*victim.split("/")) for victim in victims]
    return list(ACTIONS[name](Occurrence(fault, hit, list(others), Random(fields.get("seed", 1)))))


def disturbances(name: str, *victims: str, **fields: object) -> list[Disturbance]:
    return [action.disturbance for action in actions(name, victims, **fields) if isinstance(action, DisturbanceAction)]


def cut(name: str, count: int, seed: int) -> set[Link]:
    nodes = [f"n{i}" for i in range(count)]
    fault = Fault(fault=name, target=Target(select="all"), at_s=1)  # type: ignore[arg-type]
    [action] = ACTIONS[name](Occurrence(fault, [Victim(node) for node in nodes], [], Random(seed)))
    assert isinstance(action, DisturbanceAction)
    assert isinstance(action.disturbance, Cut)
    links = action.disturbance.links
    assert len(set(links)) == len(links)
    assert all((b, a) in links for a, b in links), "cut both ways"
    return set(links)


def reachable_from(node: str, count: int, links: set[Link]) -> set[str]:
    return {f"n{i}" for i in range(count) if (node, f"n{i}") not in links}


@pytest.mark.parametrize(
    ("direction", "links"), [(None, BACK + THERE), ("both", BACK + THERE), ("inbound", BACK), ("outbound", THERE)]
)
def test_inbound_cuts_traffic_to_the_target_and_outbound_traffic_from_it(
    direction: str | None, links: tuple[Link, ...]
) -> None:
    assert disturbances("partition", "a", direction=direction) == [Cut(links)]


def test_a_partition_cuts_no_link_within_its_target() -> None:
    [disturbance] = disturbances("partition", "a", "b", others=["x"])
    assert isinstance(disturbance, Cut)
    assert set(disturbance.links) == {("a", "x"), ("b", "x"), ("x", "a"), ("x", "b")}


@pytest.mark.parametrize("count", range(4, 12))
@pytest.mark.parametrize("seed", [1, 2])
def test_every_node_of_a_ring_reaches_another_majority(count: int, seed: int) -> None:
    links = cut("ring-partition", count, seed)
    views = [frozenset(reachable_from(f"n{i}", count, links)) for i in range(count)]
    assert links
    assert all(len(view) > count / 2 for view in views)
    assert len(set(views)) == count or count == 4, "all majorities differ"


def test_the_seed_orders_the_ring() -> None:
    assert cut("ring-partition", 5, 1) == cut("ring-partition", 5, 1)
    assert len({frozenset(cut("ring-partition", 5, seed)) for seed in range(8)}) > 1


@pytest.mark.parametrize("count", range(3, 9))
def test_only_the_bridge_reaches_both_halves(count: int) -> None:
    links = cut("bridge-partition", count, 3)
    views = {f"n{i}": reachable_from(f"n{i}", count, links) for i in range(count)}
    [bridge] = [node for node, view in views.items() if len(view) == count]
    halves = {frozenset(view - {bridge}) for node, view in views.items() if node != bridge}
    small, large = sorted(halves, key=len)
    assert not small & large
    assert len(large) - len(small) <= 1


def test_delay_bandwidth_and_refuse_disturb_links() -> None:
    assert disturbances("delay", "a", latency_s=2, jitter_s=1) == [Delay(THERE + BACK, 2, 1)]
    assert disturbances("delay", "a", latency_s=2) == [Delay(THERE + BACK, 2, 0)]
    assert disturbances("bandwidth", "a", bytes_per_s=9) == [Bandwidth(THERE + BACK, 9)]
    assert disturbances("refuse", "a") == [Refuse(BACK)]


def test_faults_of_disks_and_clocks_disturb_each_victim() -> None:
    assert disturbances("disk-full", "a/etcd", "b") == [DiskFull("a", "etcd"), DiskFull("b")]
    assert disturbances("disk-error", "a") == [DiskError("a")]
    assert disturbances("slow-disk", "a/etcd", latency_s=3) == [SlowDisk("a", 3, "etcd")]
    assert disturbances("bit-flip", "a/etcd") == [BitFlip("a", "etcd")]
    assert disturbances("clock-offset", "a", "b", offset_s=-30) == [ClockOffset("a", -30), ClockOffset("b", -30)]
    assert disturbances("clock-rate", "a", rate=0.5) == [ClockRate("a", 0.5)]


@pytest.mark.parametrize("name", [name for name, fields in FAULT_KINDS.items() if "from" in fields.optional])
def test_a_fault_of_links_needs_nodes_at_both_ends(name: str) -> None:
    """Without an action, the injector records the fault as not attested."""
    values = {"latency": ("latency_s", 1), "bytes_per_s": ("bytes_per_s", 1), "share": ("share", 0.1)}
    fields = dict(values[field] for field in FAULT_KINDS[name].required)  # type: ignore[index]
    assert actions(name, ["a"], [], **fields) == []
    assert actions(name, [], ["x"], **fields) == []


def test_a_fault_among_the_nodes_of_a_target_hits_each_link_once() -> None:
    [action] = actions("delay", ["a", "b"], ["a", "b"], latency_s=0.1)
    assert action.disturbance == Delay((("a", "b"), ("b", "a")), 0.1)
