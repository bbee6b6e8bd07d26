"""Calls as the first release accepted them."""

from random import Random
from types import SimpleNamespace

import pytest
from ha.etcd.machine import EtcdMachine
from ha.experiment.benchmarks import Measured, row
from ha.raft import Replica, open_engine

from ha.chaos import Victim, resolve
from ha.chaos.faults import Strike
from ha.cluster import Plan, node_names
from ha.history.formats import excerpt, registry
from ha.spec import Fault, Target
from ha.spec.benchmarks import MEASURES
from ha.spec.load import load_topology
from ha.workload import Recorder
from ha.world import Address, real, sim
from tests.fakes.world import FakeWorld


def test_a_plan_needs_only_its_first_fields() -> None:
    topology = load_topology("etcd-3")
    assert node_names(topology) == {"etcd-1": "etcd", "etcd-2": "etcd", "etcd-3": "etcd"}
    plan = Plan(topology=topology, nodes={}, endpoint=None, api_servers={}, members={}, balancer_stats=None)
    assert plan.records() == plan.kubernetes_nodes == []


async def test_victims_are_chosen_besides_some_nodes() -> None:
    async def select(_selector: str) -> list[str]:
        return ["a", "b"]

    target = Target(select="etcd")
    victims = await resolve(target, None, SimpleNamespace(select=select), Random(1), besides=["a"])
    assert victims == [Victim("b", None)]
    assert Strike(Fault(fault="kill", target=target), victims, ["a"], Random(1)).nodes == ["b"]
    assert "kill" in real.FAULTS & sim.FAULTS


def test_an_operation_is_invoked_and_completed_with_an_outcome() -> None:
    history = []
    recorder = Recorder(history.append, lambda: 1.0)
    recorder.complete(recorder.invoke("register", 0, "read", "key"), "ok", value="a", revision=2)
    assert [(one.outcome, one.value, one.revision) for one in history] == [("ok", "a", 2)]


def test_formats_are_listed() -> None:
    assert registry()["jepsen"].name == "jepsen"
    assert excerpt(b" line\n") == "'line'"


def test_a_benchmark_is_checked_and_summarized() -> None:
    fields = []
    topologies = {"one": load_topology("etcd-single")}
    benchmark = MEASURES["failover"](
        name="a", question="?", measure="failover", topology="one", topologies=topologies, cases=[]
    )
    benchmark.check(present={}, report=lambda field, *_, **__: fields.append(field))
    assert "topology" in fields
    assert Measured(rows=[row("speed", "1/s", [1, 2, 3], at_least=2)]).rows[0].met


async def test_an_engine_opens_by_its_name() -> None:
    async with FakeWorld(seed=1) as world:
        host = world.host("a")
        engine = open_engine(
            "pysyncobj",
            host,
            name="a",
            peers={"a": Address(host.address, 2380)},
            machine=EtcdMachine(),
            heartbeat_s=0.1,
            election_s=1.0,
            cluster_token="token",
            peer_port=2380,
            snapshot_every=100,
        )
        assert isinstance(engine, Replica)
        with pytest.raises(ValueError, match="paxos"):
            open_engine("paxos", host)
