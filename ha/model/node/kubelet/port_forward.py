"""``kubectl port-forward``: connections to the ports of a pod.

The client speaks SPDY, since kubectl 1.31 inside a WebSocket. For each connection it opens two streams with the same
request id: one for data and one for an error message. Upstream: k8s.io/client-go/tools/portforward.

Clients in Python use a plain WebSocket with one connection to each port of the parameter ``ports``. The first byte of a
message is its channel: data and errors of the first port, then of the second. Each channel begins with its port.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress

import trio

from ha.http import Request
from ha.http.spdy import SpdyError, SpdySession, SpdyStream, accept_spdy, offered_spdy_protocols
from ha.http.websocket import WebSocket, WebSocketError, accept_websocket, offered_protocols
from ha.world import Address, Network, Stream

_PROTOCOL = "portforward.k8s.io"
_TUNNEL = "SPDY/3.1+portforward.k8s.io"
_CHANNELS = ("v4.channel.k8s.io", "")
_PORTS = re.compile(r"[0-9]{1,5}(,[0-9]{1,5}){0,127}")
_DIAL_TIMEOUT_S = 10.0


def is_supported(request: Request) -> bool:
    """Whether a client speaks one of the protocols."""
    return (
        _TUNNEL in offered_protocols(request) or _PROTOCOL in offered_spdy_protocols(request) or bool(_ports(request))
    )


def _ports(request: Request) -> list[int]:
    """The ports that a client with a plain WebSocket requests. Empty for other clients and invalid ports."""
    text = request.query.get("port") or request.query.get("ports", "")  # the real API server renames it to port
    if not _PORTS.fullmatch(text) or set(_CHANNELS).isdisjoint(offered_protocols(request)):
        return []
    ports = [int(port) for port in text.split(",")]
    return ports if max(ports) < 65536 else []


async def forward_ports(
    request: Request, net: Network, ip: str, log: Callable[..., None], stream: Stream, received: bytes
) -> None:
    """Serve one client until it disconnects. `ip` is the pod's address. Raises BrokenResourceError."""
    if ports := _ports(request):
        protocol = next(name for name in _CHANNELS if name in offered_protocols(request))
        socket = await accept_websocket(request, protocol, stream, received)
        await _serve_channels(socket, net, [Address(ip, port) for port in ports], log)
        return
    if _TUNNEL in offered_protocols(request):
        session = SpdySession(await accept_websocket(request, _TUNNEL, stream, received))
    else:
        session = await accept_spdy(_PROTOCOL, stream, received)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(_accept, session, net, ip, nursery)
        try:
            await session.run()
        except (SpdyError, WebSocketError) as error:
            log("port-forward failed", error=str(error))
        except trio.BrokenResourceError:
            pass  # the client disconnected
        nursery.cancel_scope.cancel()


async def _serve_channels(socket: WebSocket, net: Network, targets: list[Address], log: Callable[..., None]) -> None:
    """Relay until the pod has closed every connection, or the client disconnects."""
    servers: dict[bytes, Stream] = {}  # by channel
    async with AsyncExitStack() as stack:
        for i, target in enumerate(targets):
            data, error = bytes([2 * i]), bytes([2 * i + 1])
            for channel in (data, error):
                await socket.send(channel + target.port.to_bytes(2, "little"))
            try:
                with trio.fail_after(_DIAL_TIMEOUT_S):
                    servers[data] = await stack.enter_async_context(await net.dial(target))
            except (OSError, trio.TooSlowError) as failure:
                await socket.send(error + f"cannot connect to port {target.port} of the pod: {failure!r}".encode())
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_send_responses, socket, servers)
            try:
                while (message := await socket.receive()) is not None:
                    if (server := servers.get(message[:1])) is not None:
                        with suppress(trio.BrokenResourceError):  # the other ports go on
                            await server.send_all(message[1:])
            except (WebSocketError, trio.BrokenResourceError) as failure:
                log("port-forward failed", error=str(failure))
            nursery.cancel_scope.cancel()


async def _send_responses(socket: WebSocket, servers: dict[bytes, Stream]) -> None:
    async def send(channel: bytes) -> None:
        with suppress(trio.BrokenResourceError):  # reset by the pod, or the client disconnected
            async for data in servers[channel]:
                await socket.send_on(channel, bytes(data))

    async with trio.open_nursery() as nursery:
        for channel in servers:
            nursery.start_soon(send, channel)
    with suppress(trio.BrokenResourceError):
        await socket.close()


async def _accept(session: SpdySession, net: Network, ip: str, nursery: trio.Nursery) -> None:
    """Start a connection for each pair of streams."""
    waiting: dict[str, SpdyStream] = {}
    async for stream in session.opened:
        number = stream.headers.get("requestid", "")
        other = waiting.pop(number, None)
        if other is None:
            waiting[number] = stream
        elif stream.headers.get("streamtype") == "data":
            nursery.start_soon(_connect, net, ip, stream, other)
        else:
            nursery.start_soon(_connect, net, ip, other, stream)


async def _connect(net: Network, ip: str, data: SpdyStream, error: SpdyStream) -> None:
    """Relay one connection."""
    port = data.headers.get("port", "")
    try:
        try:
            with trio.fail_after(_DIAL_TIMEOUT_S):
                server = await net.dial(Address.parse(f"{ip}:{port}"))
        except (OSError, ValueError, trio.TooSlowError) as failure:
            await error.send(f"cannot connect to port {port} of the pod: {failure!r}".encode())
        else:
            await _relay(data, server)
        await data.close()
        await error.close()
        data.discard()
    except trio.BrokenResourceError:
        pass  # the client disconnected, which ends the session


async def _relay(data: SpdyStream, server: Stream) -> None:
    """Relay until the pod has closed its end."""

    async def send() -> None:
        try:
            while received := await data.receive():
                await server.send_all(received)
            await server.send_eof()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            pass  # the end of what it sends shows it

    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(send)
            try:
                while answer := await server.receive_some():
                    await data.send(bytes(answer))
            except trio.BrokenResourceError:
                pass  # reset by the pod, or the client disconnected
            nursery.cancel_scope.cancel()
    finally:
        await trio.aclose_forcefully(server)
