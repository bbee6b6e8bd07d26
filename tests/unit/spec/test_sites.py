"""Sites in files: their rules, and what a site selects."""

from __future__ import annotations

import pytest

from ha.spec.load import load_topology, scenario
from ha.spec.problems import SpecError
from ha.spec.sites import round_trip_s, site_of
from ha.spec.targets import Targets
from ha.spec.write import dump
from tests.unit.spec.conftest import EXPERIMENT, SYSTEM, TOPOLOGY

SITES = """
sites:
  - {name: east, nodes: [control-plane-1, control-plane-2, worker-1]}
  - {name: my-leader, nodes: [control-plane-3, worker-2, control-plane-4], round_trip: {east: 20ms}}
"""


def test_a_site_selects_its_nodes_and_the_first_has_those_that_no_site_names(write) -> None:
    topology = load_topology(write("t.yaml", TOPOLOGY + SITES))
    targets = Targets.of(topology)
    assert targets.candidates("site:east") == ["control-plane-1", "control-plane-2", "worker-1", "load-balancer"]
    assert targets.candidates("site:my-leader") == ["control-plane-3", "worker-2"]
    places = [site_of(topology.sites, node).name for node in ("clients", "control-plane-4", "control-plane-5")]
    assert places == ["east", "my-leader", "east"]
    east, other = topology.sites
    assert [round_trip_s(east, other), round_trip_s(other, east), round_trip_s(east, east)] == [0.02, 0.02, 0]


def test_a_system_has_sites_too(write) -> None:
    sites = "sites: [{name: a, nodes: [server-1, server-3]}, {name: b, nodes: [server-2], round_trip: {a: 5ms}}]"
    assert Targets.of(load_topology(write("s.yaml", SYSTEM + sites))).candidates("site:b") == ["server-2"]


def test_a_saved_scenario_keeps_the_sites(write) -> None:
    loaded = scenario("lose-site")
    assert scenario(write("s.yaml", dump(loaded))).topology.sites == loaded.topology.sites


@pytest.mark.parametrize(
    ("old", "new", "field", "words"),
    [
        (", worker-1]", "]", "sites", "no site has worker-1"),
        ("control-plane-4", "worker-9", "sites[1].nodes[2]", "no node 'worker-9'"),
        ("control-plane-4", "worker-1", "sites[1].nodes[2]", "already in the site 'east'"),
        (", round_trip: {east: 20ms}", "", "sites[1].round_trip", "no time to east"),
        ("east: 20ms", "east: 20ms, west: 1ms", "sites[1].round_trip.west", "no site 'west'"),
        ("20ms", "20", "sites[1].round_trip.east", "20"),
        ("20ms", "-1ms", "sites[1].round_trip.east", "-1ms"),
        ("my-leader", "east", "sites[1].name", "duplicate"),
    ],
)
def test_a_mistake_is_reported_at_its_field(write, old: str, new: str, field: str, words: str) -> None:
    with pytest.raises(SpecError) as raised:
        load_topology(write("t.yaml", TOPOLOGY + SITES.replace(old, new)))
    assert [(one.field, words in one.message) for one in raised.value.problems] == [(field, True)]


@pytest.mark.parametrize(("topology", "allowed"), [("three-sites", "site:far"), ("stacked-3", "a topology with sites")])
def test_an_unknown_site_is_no_target(write, topology: str, allowed: str) -> None:
    text = EXPERIMENT.replace("select: control-plane", "select: site:mars").replace("stacked-3", topology)
    with pytest.raises(SpecError, match=f"(?s)has no site:mars.*{allowed}"):
        scenario(write("e.yaml", text))
