"""``ha wait``: wait until a running cluster is healthy."""

from __future__ import annotations

import argparse

import trio

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.cli.status import Report, query, render
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.local_clusters import (
    Condition,
    DamagedError,
    LocalCluster,
    existing_cluster,
    local_cluster,
    local_clusters,
    running_cluster,
)
from ha.spec.durations import format_duration

_POLL_S = 0.2


def wait(arguments: argparse.Namespace) -> int:
    cluster = _choose(arguments.name)
    report = trio.run(wait_healthy, cluster, arguments.timeout)
    if arguments.json:
        show_json(report)
    if report is not None and report.healthy:
        if not arguments.json:
            print(f"cluster {cluster.name} is healthy")
        return errors.OK
    if report is not None and not arguments.json:
        show(render(report), wrap=False)
    condition = "still starting" if report is None else "not healthy"
    raise CommandError(f"cluster {cluster.name} is {condition} after {format_duration(arguments.timeout)}")


async def wait_healthy(cluster: LocalCluster, timeout_s: float) -> Report | None:
    """Return the first healthy report, or the last one at the timeout. None: the cluster is still starting.

    A query is never cut short, so there is at least one. Raises CommandError if the cluster has stopped.
    """
    deadline = trio.current_time() + timeout_s
    while True:
        try:
            state = cluster.state()
        except DamagedError as error:
            raise CommandError(str(error), errors.BAD_INPUT) from error
        if state is None and cluster.keeper() is None:
            log = f"; see {cluster.log}" if cluster.log.exists() else ""
            raise CommandError(f"cluster {cluster.name} has stopped{log}", errors.INCONCLUSIVE)
        report = None if state is None else await query(state)
        if (report is not None and report.healthy) or trio.current_time() >= deadline:
            return report
        await trio.sleep(_POLL_S)


def _choose(name: str | None) -> LocalCluster:
    """The cluster of a name, or the only one. It may still be starting."""
    if name is not None:
        return existing_cluster(name)
    alive = [cluster for cluster in local_clusters() if cluster.condition() is not Condition.DIED]
    if len(alive) > 1:
        names = ", ".join(cluster.name for cluster in alive)
        raise CommandError(f"several clusters are running: name one; running: {names}", errors.BAD_INPUT)
    return alive[0] if alive else local_cluster(running_cluster(None).name)
