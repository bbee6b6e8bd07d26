"""The health of a running system of any kind."""

from __future__ import annotations

from pkgutil import resolve_name
from typing import TypeAlias

import trio
from rich.console import RenderableType

from ha.control import errors
from ha.control.custom import SystemReport
from ha.control.kubernetes import ClusterReport
from ha.control.local_clusters import LocalCluster
from ha.control.systems import CONTROLS
from ha.system.state import SystemState

Report: TypeAlias = ClusterReport | SystemReport
"""For type checkers. The report of another system needs only `system_name`, `healthy` and `leader`."""
_POLL_S = 0.2


async def query(state: SystemState) -> Report:
    """Return the current health of a system."""
    report: Report = await resolve_name(CONTROLS[state.shape.system_name].health).query(state)
    return report


def render(report: Report) -> RenderableType:
    """Return the health of a system as a table."""
    table: RenderableType = resolve_name(CONTROLS[report.system_name].health).render(report)
    return table


async def wait_healthy(cluster: LocalCluster, timeout_s: float) -> Report | None:
    """Return the first healthy report, or the last one at the timeout. None: the cluster is still starting.

    A query is never cut short, so there is at least one. Raises CommandError if the cluster has stopped.
    """
    deadline = trio.current_time() + timeout_s
    while True:
        state = cluster.state()
        if state is None and cluster.keeper() is None:
            log = f"; see {cluster.log}" if cluster.log.exists() else ""
            raise errors.CommandError(f"cluster {cluster.name} has stopped{log}", errors.INCONCLUSIVE)
        report = None if state is None else await query(state)
        if (report is not None and report.healthy) or trio.current_time() >= deadline:
            return report
        await trio.sleep(_POLL_S)
