"""Checks the target of a fault or a step against the nodes of a topology."""

from __future__ import annotations

from ha.spec.model import Target, Topology
from ha.spec.problems import Report, nearest
from ha.spec.sites import SITE
from ha.spec.targets import Targets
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
    if select == CLIENTS:
        report(path, "the clients can only be the other end of links", allowed="'from: clients', with any target")
    elif select.startswith(SITE):
        sites = [name for name in targets.selectors if name.startswith(SITE)]
        allowed = ", ".join(sites) or "a topology with sites"
        report(path, f"topology {topology.name!r} has no {select}", allowed=allowed, near=nearest(select, sites))
    else:
        topology.rules.report_unknown_target(select, path, report)
