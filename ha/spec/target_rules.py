"""Checks the target of a fault or a step against the nodes of a topology."""

from __future__ import annotations

from ha.spec.model import Target, Topology
from ha.spec.problems import Report, nearest
from ha.spec.sites import SITE
from ha.spec.targets import NODE_NAME, Targets, is_about_leader
from ha.spec.vocabulary import CLIENTS


def check_target(topology: Topology, targets: Targets, target: Target, path: str, report: Report) -> None:
    """Report a target that selects no node or no process."""
    roles, select = topology.node_roles, target.select
    if select not in targets.selectors and select not in roles:
        _report_unknown_target(topology, targets, select, path, report)
        return
    count, running = targets.count(select), targets.components(targets.candidates(select))
    if not count:
        report(path, f"topology {topology.name!r} has no {select}", allowed=", ".join(dict.fromkeys(roles.values())))
    elif target.component is not None and target.component not in running:
        message = f"{target.component} does not run on {select} of {topology.name!r}"
        report(f"{path}.component", message, allowed=", ".join(running), near=nearest(target.component, running))
    elif target.take == "minority" and count < 3:
        allowed = "one, majority or all, or a topology with at least three of them"
        report(f"{path}.take", f"{count} nodes have no minority", allowed=allowed)


def _report_unknown_target(topology: Topology, targets: Targets, select: str, path: str, report: Report) -> None:
    nodes, names = list(targets.nodes), targets.selectors
    if select == CLIENTS:
        report(path, "the clients can only be the other end of links", allowed="'from: clients', with any target")
    elif select.startswith(SITE):
        sites = [name for name in names if name.startswith(SITE)]
        allowed = ", ".join(sites) or "a topology with sites"
        report(path, f"topology {topology.name!r} has no {select}", allowed=allowed, near=nearest(select, sites))
    elif topology.system is None and NODE_NAME.fullmatch(select):
        message = f"topology {topology.name!r} has no node {select!r}"
        report(path, message, allowed=", ".join(nodes), near=nearest(select, nodes))
    elif topology.system is None:
        allowed = ", ".join(names) + ", or the name of a node such as control-plane-1"
        report(path, f"unknown target {select!r}", allowed=allowed, near=nearest(select, names))
    elif is_about_leader(select) and topology.system.leader_role is None:
        message = f"found {select!r}, but no role of {topology.name!r} has the probe 'leader'"
        report(path, message, allowed=", ".join([*names, *nodes]))
    else:
        known = [*names, *nodes]
        report(path, f"unknown target {select!r}", allowed=", ".join(known), near=nearest(select, known))
