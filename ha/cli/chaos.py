"""``ha chaos``: inject a fault into a running cluster, or undo one."""

from __future__ import annotations

import argparse
import signal
import sys
from collections.abc import Collection, Sequence
from functools import partial

import msgspec
import msgspec.inspect
import trio

from ha.cli.json_output import show_json
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.local_clusters import running_cluster
from ha.control.repeat import command
from ha.history import FaultEvent, ProcessRestart
from ha.report.text import evidence_summary, fault_progress
from ha.spec import Fault, Topology, rules
from ha.spec.durations import EXAMPLES, parse_duration
from ha.spec.faults import INSTANT, crash_hint, is_crash
from ha.spec.problems import Problem, Problems, SpecError
from ha.spec.schedule import FOREVER
from ha.spec.types import describe_type
from ha.system.state import SystemState
from ha.world import Address
from ha.world.real.requirements import require_faults

_PERIODS = ("for", "latency", "jitter", "offset")
_FIGURES = ("bytes_per_s", "rate", "share")
_EVENTS: msgspec.json.Decoder[FaultEvent | ProcessRestart] = msgspec.json.Decoder(FaultEvent | ProcessRestart)
_RESPONSE: msgspec.json.Decoder[list[FaultEvent] | None] = msgspec.json.Decoder(list[FaultEvent] | None)


def chaos(arguments: argparse.Namespace) -> int:
    if arguments.undo is not None and (arguments.fault is not None or arguments.detach):
        raise CommandError("--undo takes no fault and no --detach, only the number of a fault", errors.BAD_INPUT)
    state = running_cluster(arguments.name)
    if arguments.undo is not None:
        events = trio.run(undo, state, None if arguments.undo == "all" else int(arguments.undo))
        if not events and not arguments.json:
            print("nothing to undo")
        return _report(events, as_json=arguments.json)
    fault = parse_fault(arguments, state.shape, [node.name for node in state.nodes])
    require_faults(state.shape, [fault.fault], "chaos")
    if (lost := rules.wiped_majority(state.shape, fault)) is not None:
        print(f"ha: note: this {lost}. Afterwards run 'ha down' and 'ha up'", file=sys.stderr)
    if is_crash(fault) and fault.for_s is not None:
        print(f"ha: note: {crash_hint(fault)}", file=sys.stderr)
    if not arguments.detach and not fault.is_permanent:
        return trio.run(partial(_hold, state, fault, as_json=arguments.json))
    events = trio.run(inject, state, fault)
    code = _report(events, as_json=arguments.json)
    if code != errors.OK or arguments.json:
        return code
    if fault.is_permanent:
        print(f"it is never undone; {command(['step', '--list'])} shows the steps of a repair")
    elif fault.fault not in INSTANT and not is_crash(fault):
        print(f"to undo it: {command(['chaos', '--name', state.name, '--undo', str(events[0].index)])}")
    return code


async def inject(state: SystemState, fault: Fault) -> list[FaultEvent]:
    """Inject a fault and leave it in force. Returns the injection and, if that is not attested, the undo.

    Raises CommandError.
    """
    events = await _request(state, b"detach " + _encode(fault), f"a detached {fault.fault}")
    assert events
    return events


async def undo(state: SystemState, index: int | None) -> list[FaultEvent]:
    """Undo one fault, or with None all. Returns the events of the undo, even if it is over. Raises CommandError."""
    events = await _request(state, b"undo " + msgspec.json.encode(index), "the undo")
    if events is None:
        raise CommandError(f"--undo: cluster {state.name} has no fault {index}", errors.BAD_INPUT)
    return events


def parse_fault(arguments: argparse.Namespace, topology: Topology, nodes: Collection[str] = ()) -> Fault:
    """The fault that the arguments describe. `nodes` has those that steps have added. Raises SpecError."""
    given = {name: value for name, value in vars(arguments).items() if value is not None}
    target = {"select": given["target"]} | {name: given[name] for name in ("take", "component") if name in given}
    fields: dict[str, object] = {"fault": given["fault"], "at": 0.0, "target": target}
    if "source" in given:
        fields["from"] = {"select": given["source"]}
    if given.get("for") == FOREVER:
        del given["for"]
        fields["is_permanent"] = True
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
    rules.manual_fault(topology, fault, problems.report, nodes)
    problems.raise_any()
    return fault


def _value(name: str, text: str) -> object:
    try:
        if name in _PERIODS:
            return parse_duration(text)
        return float(text) if name in _FIGURES else text
    except ValueError as error:
        allowed = f"a duration such as {EXAMPLES}" if name in _PERIODS else "a number"
        allowed += f", or {FOREVER}" if name == "for" else ""
        raise SpecError([_problem(name, f"found {text!r}", allowed)]) from error


def _problem(field: str, message: str, allowed: str = "") -> Problem:
    return Problem(file="chaos", field=field, message=message, allowed=allowed)


def _encode(fault: Fault) -> bytes:
    """A cluster of an earlier release rejects the fields that were added since, even without a value."""
    fields = msgspec.to_builtins(fault).items()
    return msgspec.json.encode({name: value for name, value in fields if value is not None and value is not False})


async def send(state: SystemState, request: bytes) -> trio.SocketStream:
    """Send a request to the keeper: see `ha.experiment.manual_faults`. Returns the stream of its response."""
    address = Address.parse(state.chaos)
    try:
        stream = await trio.open_tcp_stream(address.ip, address.port)
    except OSError as error:
        raise CommandError(
            f"the background process of the cluster does not respond: {error}", errors.INCONCLUSIVE
        ) from error
    await stream.send_all(f"{state.token} ".encode() + request + b"\n")
    return stream


async def _request(state: SystemState, request: bytes, what: str) -> list[FaultEvent] | None:
    try:
        async with await send(state, request) as stream:
            response = b"".join([data async for data in stream])
    except trio.BrokenResourceError as error:
        raise CommandError(f"cluster {state.name} stopped during {what}", errors.INCONCLUSIVE) from error
    if not response.endswith(b"\n"):
        raise not_accepted(what)
    return _RESPONSE.decode(response)


def not_accepted(what: str) -> CommandError:
    message = f"the cluster did not accept {what}. If an older version started it, run 'ha down' and 'ha up'"
    return CommandError(message, errors.INCONCLUSIVE)


async def _hold(state: SystemState, fault: Fault, *, as_json: bool) -> int:
    """Inject a fault and print its events until it is undone. Ctrl-C undoes it."""
    events: list[FaultEvent] = []
    async with await send(state, _encode(fault)) as stream, trio.open_nursery() as nursery:
        nursery.start_soon(_undo_on_interrupt, stream)
        buffer = b""
        async for data in stream:
            *lines, buffer = (buffer + data).split(b"\n")
            for event in map(_EVENTS.decode, lines):
                if isinstance(event, FaultEvent):
                    events.append(event)
                _show(event, is_crash=is_crash(fault), as_json=as_json)
        nursery.cancel_scope.cancel()
    if not events:
        raise not_accepted(fault.fault)
    complete = len(events) == (1 if fault.fault in INSTANT else 2)
    return errors.OK if complete and all(event.attested for event in events) else errors.INCONCLUSIVE


async def _undo_on_interrupt(stream: trio.SocketStream) -> None:
    with trio.open_signal_receiver(signal.SIGINT, signal.SIGTERM) as signals:
        async for _ in signals:
            print("ha: undoing the fault; press Ctrl-C again to undo it in the background", file=sys.stderr)
            await stream.send_eof()
            break


def _report(events: Sequence[FaultEvent], *, as_json: bool) -> int:
    """Print events. Returns the exit code."""
    for event in events:
        _show(event, as_json=as_json)
    return errors.OK if all(event.attested for event in events) else errors.INCONCLUSIVE


def _show(event: FaultEvent | ProcessRestart, *, is_crash: bool = False, as_json: bool = False) -> None:
    if as_json:
        show_json(event)
        sys.stdout.flush()
        return
    if isinstance(event, ProcessRestart):
        print(f"{event.process}: restarted by the {event.by} after {event.after_s:.2f} s", flush=True)
        return
    are_running = all(isinstance(seen, dict) and "running" in seen for seen in event.evidence.values())
    if is_crash and event.action == "undo" and event.attested and are_running:
        return  # there was nothing to undo
    print(f"{fault_progress(event)} (took {event.took_s:.2f} s)", flush=True)
    if event.evidence:
        print("  " + evidence_summary(event.evidence, event.evidence).replace("\n", "\n  "), flush=True)
