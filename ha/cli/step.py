"""``ha step``: carry out one step of a repair on a running cluster."""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec
import msgspec.inspect
import trio

from ha.cli.chaos import not_accepted, send
from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.concurrency import background
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.local_clusters import running_cluster
from ha.experiment.failures import unwrapped_errors
from ha.history import StepBegin, StepEvent, StepOutcome
from ha.report.repair import step_progress
from ha.report.terminal import step_details
from ha.spec import Step, Topology, step_rules
from ha.spec.problems import Problem, Problems, SpecError
from ha.spec.types import describe_type
from ha.system.state import SystemState

_EVENTS: msgspec.json.Decoder[StepBegin | StepEvent] = msgspec.json.Decoder(StepBegin | StepEvent)
_FIELDS = ("run", "as", "start", "snapshot", "bump_revision", "bytes", "binary", "restores", "timeout", "refused")
"""The fields of a step that are options of the same name."""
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
    return _EXIT_CODES[ended.outcome]


def parse_step(arguments: argparse.Namespace, topology: Topology) -> Step:
    """Return the step that the arguments describe, checked by the rules of experiments. Raises SpecError."""
    given = {name: value for name, value in vars(arguments).items() if value is not None}
    fields = {name: given[name] for name in ("step", *_FIELDS) if name in given}
    parts = {name: given[name] for name in ("take", "component") if name in given}
    if "target" in given:
        fields["target"] = {"select": given["target"], **parts}
    elif parts:
        raise SpecError([Problem(file="step", field=next(iter(parts)), message="needs a TARGET")])
    if given["step"] == "save-snapshot" and "snapshot" in fields:
        fields["name"] = fields.pop("snapshot")
    if given["step"] in ("run", "restore-snapshot"):
        fields["here"] = str(Path.cwd())
    if "/" in fields.get("binary", ""):
        fields["binary"] = str(Path(fields["binary"]).absolute())
    parsed, problems = _convert(fields), Problems("step")
    step_rules.manual_step(topology, parsed, problems.report)
    problems.raise_any()
    return parsed


def _convert(fields: dict[str, object]) -> Step:
    try:
        return msgspec.convert(fields, Step)
    except msgspec.ValidationError as error:
        name = str(error).partition(" - at `$.")[2].rstrip("`")
        declared = next(one.type for one in msgspec.structs.fields(Step) if one.encode_name == name)
        allowed, option = describe_type(msgspec.inspect.type_info(declared)), "snapshot" if name == "name" else name
        raise SpecError(
            [Problem(file="step", field=option, message=f"found {fields[name]!r}", allowed=allowed)]
        ) from error


async def perform(
    state: SystemState, planned: Step, on_begin: Callable[[StepBegin, trio.SocketStream], None] = lambda *_: None
) -> StepEvent:
    """Run a step, and return its end. The end of the stream interrupts it. Raises CommandError."""
    response, has_begun = b"", False
    try:
        async with await send(state, b"step " + msgspec.json.encode(planned)) as stream:
            async for data in stream:
                *lines, response = (response + data).split(b"\n")
                for event in map(_EVENTS.decode, lines):
                    if isinstance(event, StepEvent):
                        return event
                    has_begun = True
                    on_begin(event, stream)
    except trio.BrokenResourceError:
        has_begun = True
    if has_begun:
        raise CommandError(f"cluster {state.name} stopped during {planned.step}", errors.INCONCLUSIVE)
    raise not_accepted(f"the step {planned.step}")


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
