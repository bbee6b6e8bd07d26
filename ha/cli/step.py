"""``ha step``: carry out one step of a repair on a running cluster."""

from __future__ import annotations

import argparse
import signal
import sys
from functools import partial

import trio

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.concurrency import background
from ha.control import errors
from ha.control.local_clusters import running_cluster
from ha.control.options import build_step
from ha.control.requests import perform
from ha.experiment.failures import unwrapped_errors
from ha.history import StepBegin, StepEvent, StepOutcome
from ha.report.repair import step_progress
from ha.report.terminal import step_details
from ha.spec import Step, Topology
from ha.spec.steps import MACHINE_LIMIT
from ha.system.state import SystemState

_EXIT_CODES: dict[StepOutcome, int] = {
    "ok": errors.OK,
    "refused": errors.OK,
    "failed": errors.FAILED,
    "timeout": errors.FAILED,
    "interrupted": errors.INTERRUPTED,
}


def step(arguments: argparse.Namespace) -> int:
    state = running_cluster(arguments.name)
    ended = trio.run(partial(_perform_until_interrupt, state, parse_step(arguments, state.shape)))
    if arguments.json:
        show_json(ended)
    else:
        show(step_details(ended), wrap=False)
    return errors.BAD_INPUT if MACHINE_LIMIT in ended.evidence else _EXIT_CODES[ended.outcome]


def parse_step(arguments: argparse.Namespace, topology: Topology) -> Step:
    return build_step(vars(arguments), topology)


async def _perform_until_interrupt(state: SystemState, planned: Step) -> StepEvent:
    """Once the step has begun, Ctrl-C interrupts it and waits for its record."""

    async def interrupt_at_signal(stream: trio.SocketStream) -> None:
        with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
            await anext(signals)
        print("ha: interrupting the step; what it has done is not undone", file=sys.stderr)
        await stream.send_eof()

    def begin(event: StepBegin, stream: trio.SocketStream) -> None:
        nursery.start_soon(interrupt_at_signal, stream)
        print(f"ha: {step_progress(event)}", file=sys.stderr)

    with unwrapped_errors():
        async with background() as nursery:
            ended = await perform(state, planned, begin)
    return ended
