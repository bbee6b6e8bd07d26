"""Sends faults and steps to the keeper of a cluster."""

from __future__ import annotations

from collections.abc import Callable

import msgspec
import trio

from ha.control import errors
from ha.control.errors import CommandError
from ha.history import FaultEvent, StepBegin, StepEvent
from ha.spec import Fault, Step
from ha.system.state import SystemState
from ha.world import Address

_EVENTS: msgspec.json.Decoder[StepBegin | StepEvent] = msgspec.json.Decoder(StepBegin | StepEvent)
_RESPONSE: msgspec.json.Decoder[list[FaultEvent] | None] = msgspec.json.Decoder(list[FaultEvent] | None)


async def inject(state: SystemState, fault: Fault) -> list[FaultEvent]:
    """Inject a fault and leave it in force. Returns the injection and, if that is not attested, the undo.

    Raises CommandError.
    """
    events = await _request(state, b"detach " + encode_fault(fault), f"a detached {fault.fault}")
    assert events
    return events


async def undo(state: SystemState, index: int | None) -> list[FaultEvent]:
    """Undo one fault, or with None all. Returns the events of the undo, even if it is over. Raises CommandError."""
    events = await _request(state, b"undo " + msgspec.json.encode(index), "the undo")
    if events is None:
        raise CommandError(f"--undo: cluster {state.name} has no fault {index}", errors.BAD_INPUT)
    return events


async def perform(
    state: SystemState, planned: Step, on_begin: Callable[[StepBegin, trio.SocketStream], None] = lambda *_: None
) -> StepEvent:
    """Run a step, and return its end. The end of the stream interrupts it. Raises CommandError."""
    response, has_begun = b"", False
    try:
        async with await send(state, b"step " + _encode_step(planned)) as stream:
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


def _encode_step(step: Step) -> bytes:
    """Leave out unset fields, which a cluster of an earlier release may not know."""
    return msgspec.json.encode({name: value for name, value in msgspec.to_builtins(step).items() if value is not None})


def encode_fault(fault: Fault) -> bytes:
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
