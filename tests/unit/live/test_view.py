import re

import pytest
from msgspec.structs import replace

from ha.live import view
from ha.live.kubernetes.guide import COMPONENTS, tour
from ha.report.markup import Markup
from ha.spec.catalogue import catalogue
from ha.spec.load import load_topology
from tests.unit.live.sample import fault_event, observed, stacked
from tests.unit.report.sample import BOOT_S, END_S, KILL_S, VICTIM


def parts(at_s: float) -> dict[str, Markup]:
    return view.parts(stacked(), observed(at_s), now_s=at_s, epoch_s=1.7e9)


@pytest.mark.parametrize(
    ("at_s", "state"), [(KILL_S - 0.1, "healthy"), (KILL_S + 0.5, "down"), (KILL_S + 3, "degraded"), (END_S, "healthy")]
)
def test_status_follows_the_cluster(at_s: float, state: str) -> None:
    assert f'data-state="{state}"' in parts(at_s)["status"]


def test_nothing_is_drawn_again_while_nothing_happens() -> None:
    """The browser moves the timeline."""
    assert parts(BOOT_S - 2) == parts(BOOT_S - 1)


def test_every_part_of_the_cluster_is_a_button_with_a_name() -> None:
    cluster = parts(KILL_S + 1)["cluster"]
    buttons = re.findall(r'<g [^>]*role="button"[^>]*>', cluster)
    nodes = observed(1.0).nodes
    assert len(buttons) >= 2 * sum(1 + len(node.components) for node in nodes if node.role != "load-balancer")
    assert all('tabindex="0"' in button and "aria-label=" in button for button in buttons)


def test_panel_offers_only_possible_faults_and_then_their_end() -> None:
    seen, shape = observed(KILL_S + 1), stacked()
    nodes = {node.name: node for node in seen.nodes}
    one = view.panel(shape, seen, nodes["worker-1"], None, log=None, metrics=None, controls=True)
    process = view.panel(shape, seen, nodes["worker-1"], "kubelet", log="", metrics="", controls=True)
    victim = view.panel(shape, seen, nodes[VICTIM], None, log=None, metrics=None, controls=True)
    assert [page.count("data-fault") for page in (one, process, victim)] == [9, 4, 0]
    assert [page.count("data-undo") for page in (one, process, victim)] == [0, 0, 1]
    other = view.panel(shape, seen, nodes["worker-1"], None, log=None, metrics=None, controls=False)
    assert "data-" not in other.partition("Close")[2]


def test_log_is_escaped() -> None:
    seen = observed(1.0)
    page = view.panel(stacked(), seen, seen.nodes[0], "etcd", log="<script>", metrics="<script>", controls=True)
    assert "<script>" not in page


def test_every_component_is_explained() -> None:
    components = {component for node in observed(1.0).nodes for component in node.components}
    assert components <= COMPONENTS.keys()


@pytest.mark.parametrize("name", [name for name, file in catalogue().items() if file.parent.name == "topologies"])
def test_tour_fits_every_topology(name: str) -> None:
    """Each fault of the tour must be possible there."""
    shape = load_topology(name)
    assert all(step.fault is None or view.fits(shape, step.fault) for step in tour(shape))


def test_page_is_small() -> None:
    assert len(view.page("stacked-3", stacked(), controls=True)) < 60_000
    assert sum(map(len, parts(END_S).values())) < 240_000


def test_cut_links_are_drawn_and_named_until_they_are_restored() -> None:
    seen = observed(1.0)
    links = [("worker-1", "control-plane-1"), ("worker-1", "control-plane-2"), ("control-plane-2", "worker-1")]
    cut = fault_event("partition", 1.0, links=links)
    seen.event(cut)
    drawn = view.cluster(seen, "embedded")
    assert "t-cut" in drawn
    assert "worker-1 is cut off from control-plane-2." in drawn
    assert "worker-1 cannot send to control-plane-1." in drawn
    seen.event(replace(cut, action="undo"))
    assert view.cluster(seen, "embedded") == view.cluster(observed(1.0), "embedded")


def test_fault_of_one_process_is_not_shown_as_one_of_its_node() -> None:
    seen = observed(KILL_S - 0.1)
    seen.event(fault_event("pause", KILL_S - 0.1, processes=["worker-1/kubelet"]))
    assert "kubelet on worker-1 is frozen" in view.status(seen)
