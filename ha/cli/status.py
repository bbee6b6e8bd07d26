"""``ha status``: query the health of every component of the running clusters."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence

import trio
from rich.console import Group
from rich.live import Live

from ha.cli.console import result_console, show
from ha.cli.interrupts import is_interrupt
from ha.cli.json_output import show_json
from ha.control import errors
from ha.control.health import Report, query, render
from ha.control.local_clusters import Condition, DamagedError, LocalCluster, existing_cluster, local_clusters

_WATCH_PERIOD_S = 1.0


def status(arguments: argparse.Namespace) -> int:
    clusters = [existing_cluster(arguments.name)] if arguments.name else local_clusters()
    if not clusters and not arguments.json:
        print("no cluster is running; start one with 'ha up stacked-3'")
        return errors.OK
    if arguments.watch and not arguments.json:
        _watch(clusters)
        return errors.OK
    reports = trio.run(_reports, clusters)
    if arguments.json:
        show_json({"clusters": reports})
    else:
        for report in reports:
            show(render(report), wrap=False)
    healthy = len(reports) == len(clusters) and all(report.healthy for report in reports)
    return errors.OK if healthy else errors.FAILED


async def _reports(clusters: Sequence[LocalCluster]) -> list[Report]:
    """The health of every cluster that is up. The others are explained on stderr."""
    reports = []
    for cluster in clusters:
        try:
            state = cluster.state()
        except DamagedError as error:
            print(f"ha: {error}", file=sys.stderr)
            continue
        if state is not None:
            reports.append(await query(state))
        elif cluster.condition() is Condition.STARTING:
            print(f"ha: cluster {cluster.name} is starting", file=sys.stderr)
        else:
            print(f"ha: {cluster.explain()}", file=sys.stderr)
    return reports


def _watch(clusters: Sequence[LocalCluster]) -> None:
    """Refresh the tables in place until Ctrl-C."""

    async def refresh() -> None:
        with Live(console=result_console(), auto_refresh=False, screen=False) as live:
            while True:
                reports = await _reports(clusters)
                live.update(Group(*map(render, reports)), refresh=True)
                await trio.sleep(_WATCH_PERIOD_S)

    try:
        trio.run(refresh, restrict_keyboard_interrupt_to_checkpoints=True)
    except (KeyboardInterrupt, BaseExceptionGroup) as error:
        if not is_interrupt(error):
            raise
