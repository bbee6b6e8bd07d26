"""``ha wait``: wait until a running cluster is healthy."""

from __future__ import annotations

import argparse

import trio

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.health import render, wait_healthy
from ha.control.local_clusters import (
    Condition,
    LocalCluster,
    existing_cluster,
    local_cluster,
    local_clusters,
    running_cluster,
)
from ha.spec.durations import format_duration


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


def _choose(name: str | None) -> LocalCluster:
    """The cluster of a name, or the only one. It may still be starting."""
    if name is not None:
        return existing_cluster(name)
    alive = [cluster for cluster in local_clusters() if cluster.condition() is not Condition.DIED]
    if len(alive) > 1:
        names = ", ".join(cluster.name for cluster in alive)
        raise CommandError(f"several clusters are running: name one; running: {names}", errors.BAD_INPUT)
    return alive[0] if alive else local_cluster(running_cluster(None).name)
