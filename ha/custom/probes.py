"""Runs the readiness probe or the leader probe of one node.

Probes come from the observers, which no fault cuts off. So a partitioned node that still claims to lead is seen.
Each uses a new connection: an idle one would block a server with one thread, and hang after a power cut.
"""

from __future__ import annotations

import re
from contextlib import aclosing
from string import punctuation
from typing import NamedTuple
from urllib.parse import quote

import msgspec
import trio

from ha.custom.node import PROBE_PORT, CommandResult
from ha.http import Client, HttpError, Response
from ha.spec.system import PROBE_COMMAND_TIMEOUT_S, Probe
from ha.world import Address, Dialler

_QUIET_S = 0.05
"""A response over TCP ends when the server closes the connection, or sends nothing more for this long."""
_RESPONSE_BYTES = 1 << 20
_SHOWN_CHARACTERS = 120
_INDEX = re.compile(r"0|[1-9][0-9]{0,9}")


class ProbeResult(NamedTuple):
    """`passed` is None if the node did not respond. `reason`: why it did not pass."""

    passed: bool | None
    reason: str = ""


async def run_probe(net: Dialler, ip: str, probe: Probe, name: str, timeout_s: float) -> ProbeResult:
    """Run an expanded probe. `name`: ready or leader. `timeout_s` does not apply to a command."""
    if probe.command is not None:
        what, timeout_s = f"the {name} command", PROBE_COMMAND_TIMEOUT_S
    else:
        what = f"port {probe.tcp}" if probe.http is None else f"GET {probe.http}"
    result = ProbeResult(None, f"no response within {timeout_s:g} s")
    with trio.move_on_after(timeout_s):
        try:
            if probe.tcp is not None:
                result = await _probe_tcp(net, Address(ip, probe.tcp), probe)
            elif probe.http is not None:
                result = await _probe_http(net, ip, probe.http, probe)
            else:
                result = await _probe_command(net, ip, name, probe)
        except (OSError, HttpError, trio.BrokenResourceError) as error:
            result = ProbeResult(None, _describe(error))
    return result if result.passed else ProbeResult(result.passed, f"{what}: {result.reason}")


def match(probe: Probe, response: bytes) -> ProbeResult:
    """Compare a response with `pointer`, `equals` and `contains`."""
    text, subject, equals = response.decode(errors="replace"), "the response", probe.equals
    if probe.pointer is not None:
        try:
            value = _follow(msgspec.json.decode(response), probe.pointer)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError):
            return ProbeResult(False, f"the response is not JSON: {_show(text)}")
        except LookupError:
            return ProbeResult(False, f"the response has no {probe.pointer}: {_show(text)}")
        text, subject = value if isinstance(value, str) else msgspec.json.encode(value).decode(), probe.pointer
        if equals is None and probe.contains is None:
            equals = "true"
    if equals is not None and text.strip() != equals.strip():
        return ProbeResult(False, f"{subject} is {_show(text)}, not {_show(equals)}")
    if probe.contains is not None and probe.contains not in text:
        return ProbeResult(False, f"{subject} lacks {_show(probe.contains)}: {_show(text)}")
    return ProbeResult(True)


def _follow(value: object, pointer: str) -> object:
    """Evaluate a JSON Pointer (RFC 6901). Raises LookupError."""
    for token in pointer.split("/")[1:]:
        if isinstance(value, dict):
            value = value[token.replace("~1", "/").replace("~0", "~")]
        elif isinstance(value, list) and _INDEX.fullmatch(token):
            value = value[int(token)]
        else:
            raise LookupError(token)
    return value


async def _probe_tcp(net: Dialler, address: Address, probe: Probe) -> ProbeResult:
    async with await net.dial(address) as stream:
        if probe.send:
            await stream.send_all(probe.send.encode())
        if (probe.pointer, probe.equals, probe.contains) == (None, None, None):
            return ProbeResult(True)
        response = chunk = bytes(await stream.receive_some())
        while not (result := match(probe, response)).passed and chunk and len(response) < _RESPONSE_BYTES:
            chunk = b""
            with trio.move_on_after(_QUIET_S):
                chunk = bytes(await stream.receive_some())
            response += chunk
        return result


async def _probe_http(net: Dialler, ip: str, target: str, probe: Probe) -> ProbeResult:
    port, _, path = target.partition("/")
    response = await _get(net, Address(ip, int(port)), "/" + quote(path, safe=punctuation))
    if not 200 <= response.status < 300:
        return ProbeResult(False, f"status {response.status}")
    return match(probe, response.body)


async def _probe_command(net: Dialler, ip: str, name: str, probe: Probe) -> ProbeResult:
    response = await _get(net, Address(ip, PROBE_PORT), f"/{name}")
    if response.status != 200:
        return ProbeResult(None, "it did not finish")
    result = msgspec.json.decode(response.body, type=CommandResult)
    if result.status:
        output = (result.stderr or result.stdout).decode(errors="replace")
        return ProbeResult(False, describe_status(result.status) + (f": {_show(output)}" if output else ""))
    return match(probe, result.stdout)


async def _get(net: Dialler, address: Address, path: str) -> Response:
    async with aclosing(Client(net, address, headers={"connection": "close"})) as client:
        return await client.request("GET", path, timeout_s=float("inf"))


def describe_status(status: int) -> str:
    return f"exit code {status}" if status >= 0 else f"signal {-status}"


def _describe(error: BaseException) -> str:
    cause = error.__cause__ or error
    return "connection refused" if isinstance(cause, ConnectionRefusedError) else str(error) or "connection reset"


def _show(text: str) -> str:
    text = text.strip()
    return repr(text[:_SHOWN_CHARACTERS]) + ("…" if len(text) > _SHOWN_CHARACTERS else "")
