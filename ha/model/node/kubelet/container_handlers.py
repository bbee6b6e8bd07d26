"""What a probe or a lifecycle hook does: run a command, send a request, open a connection, or sleep.

Upstream: ``ProbeHandler`` and ``LifecycleHandler``. A simulation runs no commands, so there every command succeeds.
"""

from __future__ import annotations

from contextlib import aclosing
from urllib.parse import urlencode

import msgspec
import trio

from ha.http import Client, HttpError
from ha.model.grpc import StatusError
from ha.model.grpc.client import request
from ha.model.kube.kinds import Object
from ha.model.node.container.sessions import CommandResult
from ha.model.protobuf import encode_field
from ha.world import Address, Credentials, Host, NoCommandsError, Stream, with_tls

_TYPES = ("exec", "grpc", "httpGet", "sleep", "tcpSocket")
_OUTPUT_LENGTH_MAX = 1024
_START_S = 10.0
"""How long after its start a container may accept no commands yet."""
_DIAL_PERIOD_S = 0.02
_HEALTH_CHECK = "/grpc.health.v1.Health/Check"
_SERVING = b"\x08\x01"
"""The HealthCheckResponse of a healthy service."""


class HandlerError(Exception):
    """The handler failed, or the container did not respond in time."""


class Handler(msgspec.Struct, frozen=True):
    """One handler of a container. Each type uses only some of the fields."""

    type: str
    host: str = ""
    port: int = 0
    path: str = "/"
    headers: dict[str, str] = {}
    command: tuple[str, ...] = ()
    service: str = ""
    duration_s: float = 0.0
    tls: Credentials | None = None

    async def run(self, host: Host, process: str, timeout_s: float) -> None:
        """Run the handler for the container in a process. Raises HandlerError."""
        try:
            with trio.fail_after(timeout_s):
                if self.type == "exec":
                    await self._execute(host, process, timeout_s)
                elif self.type == "httpGet":
                    await self._request(host, timeout_s)
                elif self.type == "grpc":
                    await self._check_health(host)
                elif self.type == "sleep":
                    await trio.sleep(self.duration_s)
                else:
                    await trio.aclose_forcefully(await host.net.dial(Address(self.host, self.port)))
        except trio.TooSlowError as error:
            raise HandlerError(f"{self.type} timed out after {timeout_s:g}s") from error
        except (HttpError, StatusError, OSError, trio.BrokenResourceError, ValueError, OverflowError) as error:
            # ValueError, OverflowError: a host, port or path that cannot exist
            raise HandlerError(f"{self.type} failed: {error}") from error

    async def _execute(self, host: Host, process: str, timeout_s: float) -> None:
        try:
            stream = await _dial_container(host, process)
        except NoCommandsError:
            return
        query = urlencode([("timeout", timeout_s), *(("command", word) for word in self.command)])
        async with aclosing(Client(_OpenConnection(stream), Address("container", 0), max_idle=0)) as client:
            response = await client.request("POST", f"/run?{query}", timeout_s=timeout_s)
        result = msgspec.json.decode(response.body, type=CommandResult)
        if result.code != 0:
            output = result.output.strip()[:_OUTPUT_LENGTH_MAX]
            raise HandlerError(f"command exited with code {result.code}: {output}")

    async def _request(self, host: Host, timeout_s: float) -> None:
        headers = {"user-agent": "kube-probe", **self.headers}
        net = with_tls(host.net, self.tls)
        async with aclosing(Client(net, Address(self.host, self.port), headers=headers, max_idle=0)) as client:
            response = await client.request("GET", self.path, timeout_s=timeout_s)
        if not 200 <= response.status < 400:
            raise HandlerError(f"HTTP status {response.status}")

    async def _check_health(self, host: Host) -> None:
        stream = await host.net.dial(Address(self.host, self.port))
        try:
            message = encode_field(1, self.service.encode()) if self.service else b""
            response = await request(stream, _HEALTH_CHECK, message, authority=f"{self.host}:{self.port}")
        finally:
            await trio.aclose_forcefully(stream)
        if response != _SERVING:
            raise HandlerError(f"service {self.service!r} is not serving")


async def _dial_container(host: Host, process: str) -> Stream:
    """Connect to a container, which may just have started. Raises OSError."""
    deadline_s = trio.current_time() + _START_S
    while True:
        try:
            return await host.processes.dial(process)
        except ConnectionRefusedError:
            if trio.current_time() >= deadline_s:
                raise
            await trio.sleep(_DIAL_PERIOD_S)


class _OpenConnection:
    """A network with one connection, which is open already."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream

    async def dial(self, address: Address) -> Stream:  # noqa: ARG002  (the protocol)
        await trio.lowlevel.checkpoint()
        return self._stream


def parse_handler(fields: Object, container: Object, address: str) -> Handler | None:
    """Read the handler of a probe or hook. None: it has none.

    Raises AttributeError, KeyError, TypeError or ValueError if the handler is malformed.
    """
    found = next((name for name in _TYPES if fields.get(name) is not None), None)
    if found is None:
        return None
    action: Object = fields[found]
    return Handler(
        type=found,
        host=str(action.get("host") or address),
        port=_port(container, action.get("port")),
        path=str(action.get("path") or "/"),
        headers={str(h["name"]).lower(): str(h["value"]) for h in action.get("httpHeaders") or []},
        service=str(action.get("service") or ""),
        command=tuple(str(word) for word in action.get("command") or []),
        duration_s=float(action.get("seconds") or 0),
    )


def _port(container: Object, port: object) -> int:
    """A port number, which may be given as the name of a container port."""
    for declared in container.get("ports") or []:
        if declared.get("name") == port:
            return int(declared["containerPort"])
    return int(str(port)) if str(port).isdecimal() else 0
