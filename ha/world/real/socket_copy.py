"""Copy bytes between sockets at the lowest cost in Python: two system calls per chunk, and no task.

A task that receives and sends would be scheduled twice per chunk and would register with trio's epoll twice. That is
three times the cost of the system calls. Instead one copier per process has its own epoll, where sockets stay
registered as long as data flows. trio wakes the copier's task when any socket is ready, and it serves all ready ones.
Rejected: raw sockets with a task per direction, which is half as fast with many connections.

Large chunks go through a pipe with splice(2), which avoids copying them to user space. A pipe takes two descriptors, so
it exists only as long as chunks are large.

If the sink does not accept a whole chunk, the rest is kept, and nothing more is read until it is sent. `release` ends a
copy early when a stream has to handle its own data; the caller gets what was read but not sent.
"""

from __future__ import annotations

import fcntl
import os
import select
from collections.abc import Callable
from typing import NamedTuple, NoReturn

import trio

from ha.world import CopyResult
from ha.world.real import linux

_BUFFER_BYTES = 64 * 1024
_PIPE_BYTES = 1024 * 1024
"""The largest pipe that an unprivileged process may create."""
_SMALL_BYTES = 4 * 1024
_SPLICE_FLAGS = linux.SPLICE_F_NONBLOCK | linux.SPLICE_F_MOVE
_MAX_EVENTS = 64
"""Events that are handled before other tasks run."""


class Copied(NamedTuple):
    """How a copy ended. `result` is None after `release`; `rest` is what was read and not sent."""

    result: CopyResult | None
    rest: bytes = b""


class _Copy:
    """One direction of a connection. Reads the next chunk when the last one is completely sent."""

    __slots__ = ("_pipe", "_piped_bytes", "_rest", "count", "ended", "has_rest", "result", "sink", "source")

    def __init__(self, source: int, sink: int, count: Callable[[int], None]) -> None:
        self.source, self.sink, self.count = source, sink, count
        self.has_rest = False
        """Whether the sink has not accepted the whole chunk yet."""
        self.result: CopyResult | None = None
        self.ended = trio.Event()
        self._rest: bytes | memoryview = b""
        self._pipe: tuple[int, int] | None = None
        self._piped_bytes = 0

    def read(self, buffer: memoryview) -> int:
        """Read a chunk. Returns its size, 0 at the end. Raises OSError.

        The chunk may be in the shared buffer: call `save_rest` before the next copy uses it.
        """
        if self._pipe is not None:
            self._piped_bytes = os.splice(self.source, self._pipe[1], _PIPE_BYTES, flags=_SPLICE_FLAGS)
            return self._piped_bytes
        size = os.readv(self.source, (buffer,))
        self._rest = buffer[:size]
        return size

    def write(self) -> bool:
        """Send what the sink accepts. Reports whether the chunk is completely sent. Raises OSError."""
        if self._piped_bytes:
            assert self._pipe is not None, "it holds these bytes"
            self._piped_bytes -= os.splice(self._pipe[0], self.sink, self._piped_bytes, flags=_SPLICE_FLAGS)
        else:
            self._rest = self._rest[os.write(self.sink, self._rest) :]
        return not (self._piped_bytes or self._rest)

    def save_rest(self) -> None:
        """Copy the rest out of the shared buffer."""
        self._rest = bytes(self._rest)

    def adapt(self, size: int) -> None:
        """Create or close the pipe, by the size of the last chunk. The chunk must be completely sent."""
        if self._pipe is None and size == _BUFFER_BYTES:
            try:
                self._pipe = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
                fcntl.fcntl(self._pipe[1], fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
            except OSError:
                pass  # no descriptors or memory are left: without a pipe, or with a small one, copying is only slower
        elif self._pipe is not None and size < _SMALL_BYTES:
            self.close()

    def close(self) -> bytes:
        """Close the pipe. Returns what was read and not sent."""
        rest = bytes(self._rest)
        if self._pipe is not None:
            if self._piped_bytes:
                rest = os.read(self._pipe[0], self._piped_bytes)
            for fd in self._pipe:
                os.close(fd)
            self._pipe = None
        return rest


class _Copier:
    """All copies of this process. The epoll holds the sources of copies that may read, and the sinks of those that have
    to send a rest.
    """

    def __init__(self) -> None:
        self._epoll = select.epoll()
        self._by_source: dict[int, _Copy] = {}
        self._by_sink: dict[int, _Copy] = {}
        self._events: dict[int, int] = {}
        """Registered events by descriptor."""
        self._buffer = memoryview(bytearray(_BUFFER_BYTES))

    async def run(self) -> NoReturn:
        try:
            while True:
                await trio.lowlevel.wait_readable(self._epoll.fileno())
                for fd, events in self._epoll.poll(0, _MAX_EVENTS):
                    if events & ~select.EPOLLOUT:
                        self._read(fd)
                    if events & ~select.EPOLLIN:
                        self._write_rest(fd)
        finally:
            self._epoll.close()

    def add(self, copy: _Copy) -> None:
        assert copy.source not in self._by_source, "another copy reads from this socket"
        assert copy.sink not in self._by_sink, "another copy writes to this socket"
        self._by_source[copy.source] = self._by_sink[copy.sink] = copy
        self._update_events(copy)

    def remove(self, copy: _Copy) -> None:
        """Forget a copy. Its descriptors may be closed afterwards."""
        if self._by_source.get(copy.source) is copy:
            del self._by_source[copy.source], self._by_sink[copy.sink]
            self._update_events(copy)

    def release(self, fd: int) -> None:
        """End the copies that use a socket, in both directions."""
        for copy in (self._by_source.get(fd), self._by_sink.get(fd)):
            if copy is not None:
                self._end(copy, None)

    def _read(self, fd: int) -> None:
        copy = self._by_source.get(fd)
        if copy is None or copy.has_rest:
            return
        try:
            size = copy.read(self._buffer)
        except BlockingIOError:
            return
        except OSError:
            self._end(copy, "source broken")
            return
        if not size:
            self._end(copy, "end")
            return
        copy.count(size)
        if self._write(copy):
            copy.adapt(size)
        elif copy.result is None:
            copy.save_rest()
            copy.has_rest = True
            self._update_events(copy)

    def _write_rest(self, fd: int) -> None:
        copy = self._by_sink.get(fd)
        if copy is not None and copy.has_rest and self._write(copy):
            copy.has_rest = False
            self._update_events(copy)

    def _write(self, copy: _Copy) -> bool:
        """Send what the sink accepts. Reports whether the chunk is completely sent."""
        try:
            return copy.write()
        except BlockingIOError:
            return False
        except OSError:
            self._end(copy, "sink broken")
            return False

    def _end(self, copy: _Copy, result: CopyResult | None) -> None:
        self.remove(copy)
        copy.result = result
        copy.ended.set()

    def _update_events(self, copy: _Copy) -> None:
        """Register both descriptors for the events that a copy waits for.

        A descriptor without such events is removed, because epoll would report its end again and again.
        """
        for fd in (copy.source, copy.sink):
            source, sink = self._by_source.get(fd), self._by_sink.get(fd)
            reads, writes = source is not None and not source.has_rest, sink is not None and sink.has_rest
            events = select.EPOLLIN * reads | select.EPOLLOUT * writes
            before = self._events.pop(fd, 0)
            if events:
                self._events[fd] = events
            if not before and events:
                self._epoll.register(fd, events)
            elif before and not events:
                self._epoll.unregister(fd)
            elif before != events:
                self._epoll.modify(fd, events)


_copier: trio.lowlevel.RunVar[_Copier | None] = trio.lowlevel.RunVar("ha.world.real.socket_copy", default=None)


async def copy_socket(source: int, sink: int, count: Callable[[int], None]) -> Copied:
    """Copy what one socket receives to another, until its end, or until one of them is released.

    Only this copy may read from `source` and write to `sink` meanwhile. On cancellation the current chunk is lost.
    """
    copier = _copier.get()
    if copier is None:
        copier = _Copier()
        _copier.set(copier)
        trio.lowlevel.spawn_system_task(copier.run)
    copy = _Copy(source, sink, count)
    copier.add(copy)
    try:
        await copy.ended.wait()
    finally:
        copier.remove(copy)
        rest = copy.close()
    return Copied(copy.result, rest)


def release(fd: int) -> None:
    """End the copies of a socket that is about to be closed, or whose stream handles its own data from now on."""
    copier = _copier.get()
    if copier is not None:
        copier.release(fd)
