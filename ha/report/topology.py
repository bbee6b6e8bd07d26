"""Draw the cluster of a run for its report."""

from __future__ import annotations

from collections import Counter

from ha.history.result import NodeRecord, Run
from ha.report.drawing import Chip, NodeLook, draw, in_order
from ha.report.leadership import leaders_before
from ha.report.markup import Markup
from ha.report.membership import Membership, added_nodes, ended_s
from ha.report.presentation import presentation_of


def topology(run: Run) -> Markup:
    """The cluster of a run, and the nodes that its faults hit."""
    result = run.result
    shown = presentation_of(result)
    first_s = min((fault.injected_s for fault in result.faults), default=result.duration_s)
    leaders = leaders_before(run.events, result.faults, first_s)
    looks = {node.name: _look(run, node, leads=node.name in leaders) for node in result.nodes}
    return draw(result.nodes, looks, shown.layout, shown.front, _summary(run), width=960.0)


def _summary(run: Run) -> str:
    added = added_nodes(run.events)
    at_end = Membership(added)
    for event in sorted(run.events, key=ended_s):
        at_end.event(event)
    changes = {
        "Hit by faults": {node for fault in run.result.faults for node in fault.nodes},
        "Added by steps": added.intersection(node.name for node in run.result.nodes) - at_end.unused,
        "Removed": at_end.former_members | at_end.former_control_planes,
    }
    counts = Counter(node.role for node in run.result.nodes if node.name not in added)
    caption = presentation_of(run.result).caption(counts)
    return caption + "".join(f" {what}: {', '.join(sorted(nodes))}." for what, nodes in changes.items() if nodes)


def _look(run: Run, node: NodeRecord, *, leads: bool) -> NodeLook:
    """The faults that hit a node, and whether it led before them."""
    faults = [fault for fault in run.result.faults if node.name in fault.nodes]
    hit = {process for fault in faults for process in fault.processes}
    shown = presentation_of(run.result)
    leading = (shown.leading_process or node.role) if leads else None
    return NodeLook(
        chips=[
            Chip(
                name=name,
                label=f"{name} ★ leader" if name == leading else name,
                look=shown.looks.get(name, "leader" if name == leading else "other"),
                state="hit" if f"{node.name}/{name}" in hit else "",
            )
            for name in in_order(node.components)
        ],
        badges=list(dict.fromkeys("lost" if fault.is_permanent else fault.fault for fault in faults)),
        state="hit" if any(not fault.processes for fault in faults) else "",
        is_cut=any("partition" in fault.fault for fault in faults),
    )
