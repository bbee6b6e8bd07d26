"""``ha chaos``: inject a fault into a running cluster."""

from __future__ import annotations

import argparse
import signal
import sys
from functools import partial

import msgspec
import msgspec.inspect
import trio

from ha.cli import errors
from ha.cli.errors import CommandError
from ha.cli.local_clusters import running_cluster
from ha.history import FaultEvent, ProcessRestart
from ha.report.text import evidence_summary, fault_progress
from ha.spec import Fault, Topology, rules
from ha.spec.durations import EXAMPLES, parse_duration
from ha.spec.faults import INSTANT, crash_hint, is_crash
from ha.spec.problems import Problem, Problems, SpecError
from ha.spec.types import describe_type
from ha.world import Address

_PERIODS = ("for", "latency", "jitter", "offset")
_FIGURES = ("bytes_per_s", "rate", "share")
_EVENTS: msgspec.json.Decoder[FaultEvent | ProcessRestart] = msgspec.json.Decoder(FaultEvent | ProcessRestart)


def chaos(arguments: argparse.Namespace) -> int:
    state = running_cluster(arguments.name)
    fault = parse_fault(arguments, state.shape)
    if (lost := rules.wiped_majority(state.shape, fault)) is not None:
        print(f"ha: note: this {lost}. Afterwards run 'ha down' and 'ha up'", file=sys.stderr)
    if is_crash(fault) and fault.for_s is not None:
        print(f"ha: note: {crash_hint(fault)}", file=sys.stderr)
    return trio.run(partial(_inject, Address.parse(state.chaos), state.token, fault))


def parse_fault(arguments: argparse.Namespace, topology: Topology) -> Fault:
    """The fault that the arguments describe, checked by the rules of experiments. Raises SpecError."""
    given = {name: value for name, value in vars(arguments).items() if value is not None}
    target = {"select": given["target"]} | {name: given[name] for name in ("take", "component") if name in given}
    fields: dict[str, object] = {"fault": given["fault"], "at": 0.0, "target": target}
    if "source" in given:
        fields["from"] = {"select": given["source"]}
    for name in ("direction", *_PERIODS, *_FIGURES):
        if name in given:
            fields[name] = _value(name, given[name])
    try:
        fault = msgspec.convert(fields, Fault)
    except msgspec.ValidationError as error:
        message, _, path = str(error).partition(" - at `$.")
        field = path.rstrip("`") or "fault"
        if field in (*_PERIODS, *_FIGURES):
            declared = next(one.type for one in msgspec.structs.fields(Fault) if one.encode_name == field)
            allowed = describe_type(msgspec.inspect.type_info(declared))
            raise SpecError([_problem(field, f"found {given[field]!r}", allowed)]) from error
        raise SpecError([_problem(field, message)]) from error
    problems = Problems("chaos")
    rules.manual_fault(topology, fault, problems.report)
    problems.raise_any()
    return fault


def _value(name: str, text: str) -> object:
    try:
        if name in _PERIODS:
            return parse_duration(text)
        return float(text) if name in _FIGURES else text
    except ValueError as error:
        allowed = f"a duration such as {EXAMPLES}" if name in _PERIODS else "a number"
        raise SpecError([_problem(name, f"found {text!r}", allowed)]) from error


def _problem(field: str, message: str, allowed: str = "") -> Problem:
    return Problem(file="chaos", field=field, message=message, allowed=allowed)


async def _inject(place: Address, token: str, fault: Fault) -> int:
    """Send the fault to the keeper and print its events. Ctrl-C undoes the fault."""
    events: list[FaultEvent] = []
    try:
        stream = await trio.open_tcp_stream(place.ip, place.port)
    except OSError as error:
        raise CommandError(
            f"the background process of the cluster does not respond: {error}", errors.INCONCLUSIVE
        ) from error
    # A cluster of an earlier release rejects the fields that were added since, even without a value.
    fields = {name: value for name, value in msgspec.to_builtins(fault).items() if value is not None}
    async with stream, trio.open_nursery() as nursery:
        await stream.send_all(f"{token} ".encode() + msgspec.json.encode(fields) + b"\n")
        nursery.start_soon(_undo_on_interrupt, stream)
        buffer = b""
        async for data in stream:
            *lines, buffer = (buffer + data).split(b"\n")
            for line in lines:
                event = _EVENTS.decode(line)
                if isinstance(event, FaultEvent):
                    events.append(event)
                    _show(event, is_crash=is_crash(fault))
                else:
                    print(f"{event.process}: restarted by the {event.by} after {event.after_s:.2f} s", flush=True)
        nursery.cancel_scope.cancel()
    if not events:
        raise CommandError(
            f"the cluster did not accept {fault.fault}. If an older version started it, run 'ha down' and 'ha up'",
            errors.INCONCLUSIVE,
        )
    complete = len(events) == (1 if fault.fault in INSTANT else 2)
    return errors.OK if complete and all(event.attested for event in events) else errors.INCONCLUSIVE


async def _undo_on_interrupt(stream: trio.SocketStream) -> None:
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async for _ in signals:
            print("ha: undoing the fault; press Ctrl-C again to undo it in the background", file=sys.stderr)
            await stream.send_eof()
            break


def _show(event: FaultEvent, *, is_crash: bool = False) -> None:
    are_running = all(isinstance(seen, dict) and "running" in seen for seen in event.evidence.values())
    if is_crash and event.action == "undo" and event.attested and are_running:
        return  # there was nothing to undo
    print(f"{fault_progress(event)} (took {event.took_s:.2f} s)", flush=True)
    if event.evidence:
        print("  " + evidence_summary(event.evidence, event.evidence).replace("\n", "\n  "), flush=True)
