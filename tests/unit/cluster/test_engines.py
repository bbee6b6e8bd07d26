"""The names of the engines, their facts and their implementations agree."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import get_args

import msgspec
import pytest

from ha.cluster.engines import BALANCERS, STORES
from ha.cluster.plan import PROGRAMS
from ha.spec import Engine, Etcd, Fault, LoadBalancer, LoadBalancerEngine, Target, rules
from ha.spec.faults import FAULT_KINDS
from ha.spec.kubernetes.engines import ENGINES, default_engine
from ha.spec.load import load_topology
from ha.spec.problems import Problems


@pytest.mark.parametrize(
    ("field", "names", "implemented", "default"),
    [("etcd", Engine, STORES, Etcd()), ("load_balancer", LoadBalancerEngine, BALANCERS, LoadBalancer())],
)
def test_every_engine_has_facts_and_an_implementation(field, names, implemented, default) -> None:
    assert list(get_args(names)) == [engine.name for engine in ENGINES if engine.field == field] == list(implemented)
    assert default_engine(field) == default.engine


def test_every_program_exists() -> None:
    assert all(callable(resolve_name(program)) for program in PROGRAMS)


@pytest.mark.parametrize(("network", "refusals"), [("loopback", 1), ("namespaces", 0)])
def test_real_programs_refuse_link_faults_on_loopback_only(network, refusals, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(FAULT_KINDS, "partition", FAULT_KINDS["partition"]._replace(ours_only="needs our sockets"))
    topology = msgspec.structs.replace(load_topology("etcd-3", engine="etcd"), network=network)
    problems = Problems("fault")
    rules.manual_fault(topology, Fault(fault="partition", target=Target(select="etcd-1")), problems.report)
    assert len(problems.found) == refusals
