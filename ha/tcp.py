"""TCP helpers for servers: accept connections, and relay bytes between two connections.

`accept_forever` survives a shortage of file descriptors (EMFILE) and connections that died in the accept queue: it
backs off and continues. `trio.serve_listeners` is similar, but closes streams gracefully, which may block. It also does
not know the errors of the simulated world's listeners.

The load balancer and kube-proxy `relay` connections. At most one chunk is in flight in each direction, so a slow reader
slows the writer down (back-pressure). End of file is forwarded while the other direction continues (half-close). An
idle tunnel times out only on request, because watches are idle. `close_timeout_s` limits a client that keeps a
connection open after the server has closed it.
"""

from __future__ import annotations

import errno
import traceback
from collections.abc import Awaitable, Callable
from math import inf
from typing import NoReturn, Protocol

import trio

from ha.world import Identity, Listener, Network, Stream

_BACK_OFF_S = 0.1
_SHORTAGES = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS, errno.EADDRNOTAVAIL, errno.EAGAIN})


def is_shortage(error: BaseException | None) -> bool:
    """Report whether an error means that this machine lacks a resource, rather than a problem of the peer."""
    return isinstance(error, OSError) and error.errno in _SHORTAGES


async def accept_forever(listener: Listener, start: Callable[[Stream], None], log: Callable[..., None]) -> NoReturn:
    """Pass every connection to `start`, which must not raise. Ends only if cancelled or if the listener is closed."""
    while True:
        try:
            stream = await listener.accept()
        except OSError as error:
            log("accept failed", error=repr(error))
            await trio.sleep(_BACK_OFF_S)  # polls: nothing signals that a descriptor is free
        else:
            start(stream)


async def serve_one(handle: Callable[[Stream], Awaitable[None]], log: Callable[..., None], stream: Stream) -> None:
    """Serve one connection, and close it. Logs all errors, so that other connections continue."""
    try:
        await handle(stream)
    except Exception:  # noqa: BLE001  (see above)
        log("connection failed", traceback=traceback.format_exc())
    finally:
        await trio.aclose_forcefully(stream)


class Traffic(Protocol):
    """Counts bytes: from clients to the server, and back."""

    bytes_in: int
    bytes_out: int


def peer_of(stream: Stream) -> str:
    """Return the remote address of a connection as ``ip:port``, or an empty string if it is unknown."""
    return str(getattr(stream, "peer", ""))


def identity_of(stream: Stream) -> Identity | None:
    """Return the subject of the client's verified certificate, if any. It is known once data was received."""
    return getattr(stream, "identity", None)


async def relay(
    net: Network,
    client: Stream,
    server: Stream,
    traffic: Traffic,
    *,
    close_timeout_s: float,
    idle_timeout_s: float = inf,
) -> bool:
    """Relay until both directions have ended or one broke. Returns whether the server ended the connection.

    Closes neither stream. Both must belong to `net`. Bytes in either direction restart `idle_timeout_s`.
    """
    ended: list[Stream] = []
    """The ends that closed or broke the connection, in this order."""
    idle = trio.move_on_after(idle_timeout_s)

    def count_in(size_bytes: int) -> None:
        traffic.bytes_in += size_bytes
        if idle_timeout_s < inf:
            idle.relative_deadline = idle_timeout_s

    def count_out(size_bytes: int) -> None:
        traffic.bytes_out += size_bytes
        if idle_timeout_s < inf:
            idle.relative_deadline = idle_timeout_s

    async def forward(source: Stream, sink: Stream, count: Callable[[int], None]) -> None:
        result = await net.copy(source, sink, count)
        ended.append(sink if result == "sink broken" else source)
        if result != "end" or not await _forward_eof(sink):
            nursery.cancel_scope.cancel()

    with idle:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(forward, client, server, count_in)
            await forward(server, client, count_out)
            nursery.cancel_scope.deadline = trio.current_time() + close_timeout_s
    return bool(ended) and ended[0] is server


async def _forward_eof(sink: Stream) -> bool:
    """Forward the end of file. Returns whether the connection still worked."""
    try:
        await sink.send_eof()
    except (trio.BrokenResourceError, trio.ClosedResourceError):
        return False
    return True
