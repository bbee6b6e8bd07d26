"""The server's side of one HTTP/2 connection (RFC 9113), sans-IO, as far as gRPC and the API server need it.

`Connection.receive` turns bytes into events and never raises. After a violation of the protocol the output ends with a
GOAWAY frame, and further input is ignored.

**Sending.** Data waits on its stream until `take_output` asks for it. The driver does so when the transport has
accepted the previous output. Only small, whole responses skip this wait, up to a limit. So neither the flow-control
windows of a client nor a stalled transport can make the output grow, and streams with much to send take turns.

**Receiving.** A client may send 64 KiB on each stream ahead of `open_window`. The window of the whole connection is
always open: one stream that is not read must not stall the others.

**Limits.** The number of streams, the size of header blocks, and the responses to a client that does not read them
(PING, SETTINGS, RST_STREAM) are bounded.

Not supported, because gRPC does not use it: push, priorities, upgrade from HTTP/1.1.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from struct import iter_unpack
from typing import ClassVar, TypeAlias

import msgspec

from ha.model.grpc import frames
from ha.model.grpc.frames import ErrorCode
from ha.model.grpc.hpack import Header, HeaderDecoder, HpackError

MAX_STREAMS = 1000
WINDOW_BYTES = 0xFFFF
"""The initial flow-control window of both sides. Ours stays at this value."""
OUTPUT_BYTES = 64 << 10
"""Approximate size of the output that one write takes."""

_FRAME_BYTES = 16 << 10
"""The largest frame that either side sends. Every peer accepts this size."""
_HEADER_LIST_BYTES = 64 << 10
_CONTROL_BYTES = 1 << 20
"""Control frames that may wait for the transport. A client that does not read them is attacking."""
_DIRECT_BYTES = _CONTROL_BYTES // 2
"""`respond` writes directly to the output only below this size. Further responses wait on their streams."""
_WINDOW_MAX = (1 << 31) - 1
_HEADER_BYTES, _pack, _unpack = frames.HEADER.size, frames.HEADER.pack, frames.HEADER.unpack_from
_NOTHING = memoryview(b"")


class RequestReceived(msgspec.Struct, frozen=True):
    """The headers of a new stream. `ended`: no data follows."""

    stream_id: int
    headers: Mapping[str, str]
    ended: bool


class DataReceived(msgspec.Struct, frozen=True):
    """A piece of a request's data. `ended`: it is the last one."""

    stream_id: int
    data: bytes
    ended: bool


class StreamReset(msgspec.Struct, frozen=True):
    """The client or a violation of the protocol ended a stream. What is sent on it is discarded."""

    stream_id: int


class ConnectionFailed(msgspec.Struct, frozen=True):
    """The client violated the protocol. All streams have ended, and no event follows."""

    reason: str


Event: TypeAlias = RequestReceived | DataReceived | StreamReset | ConnectionFailed


class _ConnectionError(Exception):
    """The client violated the protocol, so that the connection cannot continue."""

    def __init__(self, code: ErrorCode, message: str) -> None:
        super().__init__(message)
        self.code = code


class _Stream:
    __slots__ = ("ended", "pending", "received_bytes", "trailers", "window")

    def __init__(self, window: int) -> None:
        self.window = window
        """How much the client accepts. Negative after it has reduced its initial window."""
        self.pending = _NOTHING
        self.trailers: bytes | None = None
        self.received_bytes = 0
        """How much of our window is used."""
        self.ended = False
        """The client sends no more."""


class Connection:
    def __init__(self, max_streams: int = MAX_STREAMS) -> None:
        self.failed = False
        self._max_streams = max_streams
        self._is_leaving = False
        self._input = b""
        self._events: list[Event] = []
        self._decoder = HeaderDecoder(list_bytes=_HEADER_LIST_BYTES)
        self._last_headers: tuple[list[Header], Mapping[str, str]] = [], {}
        """The last header list and its dictionary. The decoder returns the same list for a repeated block."""
        self._streams: dict[int, _Stream] = {}
        self._last_stream = 0
        self._incomplete: tuple[int, int, bytes] | None = None
        """Stream, flags and beginning of an incomplete header block. Only its continuation may follow."""
        self._received_bytes = 0
        self._window = self._initial_window = WINDOW_BYTES
        self._output: list[bytes | memoryview] = []
        self._output_bytes = 0
        self._sendable: dict[int, _Stream] = {}
        """Streams with data and an open window, in the order of their turns."""
        limits = {frames.MAX_CONCURRENT_STREAMS: max_streams, frames.MAX_HEADER_LIST_SIZE: _HEADER_LIST_BYTES}
        self._write(frames.SETTINGS, 0, 0, frames.encode_settings(limits))

    # Sending

    def send_headers(self, stream_id: int, block: bytes) -> None:
        """Send the headers of a response. Like the other methods, this ignores a stream that has ended."""
        if stream_id in self._streams:
            self._write(frames.HEADERS, frames.END_HEADERS, stream_id, block)

    def send_data(self, stream_id: int, data: bytes) -> None:
        """Send data on a stream that is not `is_sending`."""
        stream = self._streams.get(stream_id)
        if stream is not None and data:
            assert not stream.pending, "the previous data waits"
            stream.pending = memoryview(data)
            if stream.window > 0:
                self._sendable[stream_id] = stream

    def respond(self, stream_id: int, headers: bytes, data: bytes, trailers: bytes) -> None:
        """Send a whole response. A small one goes directly to the output, if the windows allow it."""
        stream = self._streams.get(stream_id)
        if stream is None:
            return
        length = len(data)
        fits = length <= stream.window and length <= self._window and length <= _FRAME_BYTES
        if not (fits and stream.ended and self._output_bytes < _DIRECT_BYTES):
            self.send_headers(stream_id, headers)
            self.send_data(stream_id, data)
            self.end(stream_id, trailers)
            return
        self._output += (
            _pack(len(headers) << 8 | frames.HEADERS, frames.END_HEADERS, stream_id),
            headers,
            _pack(length << 8 | frames.DATA, 0, stream_id),
            data,
            _pack(len(trailers) << 8 | frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream_id),
            trailers,
        )
        self._output_bytes += 3 * _HEADER_BYTES + len(headers) + length + len(trailers)
        self._window -= length
        del self._streams[stream_id]

    def is_sending(self, stream_id: int) -> bool:
        """Report whether data waits on a stream."""
        stream = self._streams.get(stream_id)
        return stream is not None and len(stream.pending) > 0

    def end(self, stream_id: int, trailers: bytes) -> None:
        """End a stream after its data. `trailers` may be empty."""
        stream = self._streams.get(stream_id)
        if stream is not None:
            stream.trailers = trailers
            if not stream.pending:
                self._finish(stream_id, stream)

    def open_window(self, stream_id: int) -> None:
        """Let the client continue on a stream, because everything received on it has been consumed."""
        stream = self._streams.get(stream_id)
        if stream is not None and not stream.ended and stream.received_bytes > WINDOW_BYTES // 2:
            self._write(frames.WINDOW_UPDATE, 0, stream_id, stream.received_bytes.to_bytes(4))
            stream.received_bytes = 0

    def go_away(self) -> None:
        """Make the client use another connection. The open streams continue."""
        if not self._is_leaving and not self.failed:
            self._is_leaving = True
            self._write(frames.GOAWAY, 0, 0, self._last_stream.to_bytes(4) + ErrorCode.NO_ERROR.to_bytes(4))

    @property
    def is_finished(self) -> bool:
        """Whether no stream is open, and none can be opened."""
        return self.failed or (self._is_leaving and not self._streams)

    @property
    def has_output(self) -> bool:
        return len(self._output) > 0 or (len(self._sendable) > 0 and self._window > 0)

    def take_output(self) -> bytes:
        """Return the next bytes for the transport: all control frames, and data up to about `OUTPUT_BYTES`."""
        end_bytes = self._output_bytes + OUTPUT_BYTES
        while self._sendable and self._window > 0 and self._output_bytes < end_bytes:
            stream_id = next(iter(self._sendable))
            stream = self._sendable.pop(stream_id)
            length = min(len(stream.pending), stream.window, self._window, _FRAME_BYTES)
            self._write(frames.DATA, 0, stream_id, stream.pending[:length])
            stream.window -= length
            self._window -= length
            stream.pending = stream.pending[length:]
            if stream.pending:
                if stream.window > 0:
                    self._sendable[stream_id] = stream
            elif stream.trailers is not None:
                self._finish(stream_id, stream)
        output = b"".join(self._output)
        self._output.clear()
        self._output_bytes = 0
        return output

    def _finish(self, stream_id: int, stream: _Stream) -> None:
        assert stream.trailers is not None
        if stream.trailers:
            self._write(frames.HEADERS, frames.END_HEADERS | frames.END_STREAM, stream_id, stream.trailers)
        else:
            self._write(frames.DATA, frames.END_STREAM, stream_id, b"")
        if not stream.ended:  # the rest of the request is not needed
            self._write(frames.RST_STREAM, 0, stream_id, ErrorCode.NO_ERROR.to_bytes(4))
        del self._streams[stream_id]

    def _reset(self, stream_id: int, code: ErrorCode) -> None:
        self._write(frames.RST_STREAM, 0, stream_id, code.to_bytes(4))
        self._close(stream_id)

    def _close(self, stream_id: int) -> None:
        if self._streams.pop(stream_id, None) is not None:
            self._sendable.pop(stream_id, None)
            self._events.append(StreamReset(stream_id))

    def _write(self, kind: int, flags: int, stream_id: int, payload: bytes | memoryview) -> None:
        length = len(payload)
        self._output += (frames.encode_header(length, kind, flags, stream_id), payload)
        self._output_bytes += length + _HEADER_BYTES

    # Receiving

    def receive(self, data: bytes | bytearray) -> list[Event]:
        """Process bytes that follow the client's preface, in pieces of any size."""
        if self.failed:
            return []
        try:
            self._receive(self._input + data)
        except _ConnectionError as error:
            self._fail(error.code, str(error))
        except HpackError as error:
            self._fail(ErrorCode.COMPRESSION_ERROR, str(error))
        events, self._events = self._events, []
        return events

    def _fail(self, code: ErrorCode, message: str) -> None:
        self.failed = True
        self._input = b""
        self._streams.clear()
        self._sendable.clear()
        self._write(frames.GOAWAY, 0, 0, self._last_stream.to_bytes(4) + code.to_bytes(4) + message.encode())
        self._events.append(ConnectionFailed(message))

    def _receive(self, data: bytes) -> None:
        at, size = 0, len(data)
        while (start := at + _HEADER_BYTES) <= size:
            length_and_kind, flags, stream_id = _unpack(data, at)
            length, kind, stream_id = length_and_kind >> 8, length_and_kind & 0xFF, stream_id & _WINDOW_MAX
            if length > _FRAME_BYTES:
                raise _ConnectionError(ErrorCode.FRAME_SIZE_ERROR, f"frame exceeds {_FRAME_BYTES} bytes")
            if start + length > size:
                break
            at = start + length
            if (self._incomplete is not None) != (kind == frames.CONTINUATION):
                raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "incomplete header block")
            if kind not in self._FRAMES:
                continue
            handle, size_bytes, is_for_stream = self._FRAMES[kind]
            if size_bytes is not None and size_bytes != length:
                raise _ConnectionError(ErrorCode.FRAME_SIZE_ERROR, f"frame of type {kind} with {length} bytes")
            if is_for_stream is (stream_id == 0):
                raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, f"frame of type {kind} on stream {stream_id}")
            handle(self, flags, stream_id, data[start:at])
            if self._output_bytes > _CONTROL_BYTES:
                raise _ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, "responses are not read")
        self._input = data[at:]

    def _on_data(self, flags: int, stream_id: int, payload: bytes) -> None:
        self._received_bytes += len(payload)
        if self._received_bytes > WINDOW_BYTES // 2:
            self._write(frames.WINDOW_UPDATE, 0, 0, self._received_bytes.to_bytes(4))
            self._received_bytes = 0
        stream = self._streams.get(stream_id) or self._find(stream_id)
        if stream is None:
            return
        stream.received_bytes += len(payload)
        if stream.ended:
            self._reset(stream_id, ErrorCode.STREAM_CLOSED)
        elif stream.received_bytes > WINDOW_BYTES:
            self._reset(stream_id, ErrorCode.FLOW_CONTROL_ERROR)
        else:
            stream.ended = flags & frames.END_STREAM > 0
            data = _strip_padding(payload) if flags & frames.PADDED else payload
            self._events.append(DataReceived(stream_id, data, stream.ended))

    def _on_headers(self, flags: int, stream_id: int, payload: bytes) -> None:
        block = _strip_padding(payload) if flags & frames.PADDED else payload
        if flags & frames.HAS_PRIORITY:
            block = block[5:]
        if flags & frames.END_HEADERS:
            self._receive_headers(flags, stream_id, block)
        else:
            self._incomplete = stream_id, flags, block

    def _on_continuation(self, flags: int, stream_id: int, payload: bytes) -> None:
        assert self._incomplete is not None
        first_id, first_flags, block = self._incomplete
        block += payload
        if stream_id != first_id:
            raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "incomplete header block")
        if len(block) > _HEADER_LIST_BYTES:
            raise _ConnectionError(ErrorCode.ENHANCE_YOUR_CALM, f"headers exceed {_HEADER_LIST_BYTES} bytes")
        self._incomplete = stream_id, first_flags, block
        if flags & frames.END_HEADERS:
            self._incomplete = None
            self._receive_headers(first_flags, stream_id, block)

    def _receive_headers(self, flags: int, stream_id: int, block: bytes) -> None:
        """Open a stream, or end one: the headers after a request's data are its trailers."""
        headers = self._decoder.decode(block)  # also if they are ignored, because they change the table
        ended = flags & frames.END_STREAM > 0
        if stream_id > self._last_stream:
            if stream_id % 2 == 0:
                raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "even stream of a client")
            self._last_stream = stream_id
            if headers is not self._last_headers[0]:
                self._last_headers = headers, dict(headers)
            named = self._last_headers[1]
            if ":path" not in named:
                self._reset(stream_id, ErrorCode.PROTOCOL_ERROR)
            elif len(self._streams) >= self._max_streams or self._is_leaving:
                self._reset(stream_id, ErrorCode.REFUSED_STREAM)
            else:
                stream = self._streams[stream_id] = _Stream(self._initial_window)
                stream.ended = ended
                self._events.append(RequestReceived(stream_id, named, ended))
        elif (open_stream := self._streams.get(stream_id)) is not None:
            if open_stream.ended or not ended:
                self._reset(stream_id, ErrorCode.PROTOCOL_ERROR)
            else:
                open_stream.ended = True
                self._events.append(DataReceived(stream_id, b"", ended=True))

    def _on_reset(self, _flags: int, stream_id: int, _payload: bytes) -> None:
        if self._find(stream_id) is not None:
            self._close(stream_id)

    def _on_settings(self, flags: int, _stream_id: int, payload: bytes) -> None:
        if flags & frames.ACK:
            return
        if len(payload) % 6:
            raise _ConnectionError(ErrorCode.FRAME_SIZE_ERROR, "incomplete setting")
        settings = dict(iter_unpack(">HL", payload))
        if not _FRAME_BYTES <= settings.get(frames.MAX_FRAME_SIZE, _FRAME_BYTES) < 1 << 24:
            raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid maximum frame size")
        change = settings.get(frames.INITIAL_WINDOW_SIZE, self._initial_window) - self._initial_window
        if change:
            widest = max([self._initial_window, *(stream.window for stream in self._streams.values())])
            if widest + change > _WINDOW_MAX:
                raise _ConnectionError(ErrorCode.FLOW_CONTROL_ERROR, "invalid initial window")
            self._initial_window += change
            for stream_id, stream in self._streams.items():
                self._widen(stream_id, stream, change)
        self._write(frames.SETTINGS, frames.ACK, 0, b"")

    def _on_window_update(self, _flags: int, stream_id: int, payload: bytes) -> None:
        increment = int.from_bytes(payload) & _WINDOW_MAX
        if stream_id == 0:
            if error := _check_increment(self._window, increment):
                raise _ConnectionError(error, "invalid increment of the window")
            self._window += increment
        elif (stream := self._find(stream_id)) is not None:
            if error := _check_increment(stream.window, increment):
                self._reset(stream_id, error)
            else:
                self._widen(stream_id, stream, increment)

    def _widen(self, stream_id: int, stream: _Stream, change: int) -> None:
        stream.window += change
        if stream.window > 0 and stream.pending:
            self._sendable.setdefault(stream_id, stream)
        else:
            self._sendable.pop(stream_id, None)

    def _on_ping(self, flags: int, _stream_id: int, payload: bytes) -> None:
        if not flags & frames.ACK:
            self._write(frames.PING, frames.ACK, 0, payload)

    def _find(self, stream_id: int) -> _Stream | None:
        """Return an open stream, or None if it has ended. Frames that were on their way are ignored."""
        if stream_id > self._last_stream:
            raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, f"stream {stream_id} is idle")
        return self._streams.get(stream_id)

    def _ignore(self, _flags: int, _stream_id: int, _payload: bytes) -> None:
        """Priorities, and GOAWAY: the client opens no more streams."""

    def _on_push(self, _flags: int, _stream_id: int, _payload: bytes) -> None:
        raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "push by a client")

    _FRAMES: ClassVar[Mapping[int, tuple[Callable[[Connection, int, int, bytes], None], int | None, bool | None]]] = {
        frames.DATA: (_on_data, None, True),
        frames.HEADERS: (_on_headers, None, True),
        frames.PRIORITY: (_ignore, 5, True),
        frames.RST_STREAM: (_on_reset, 4, True),
        frames.SETTINGS: (_on_settings, None, False),
        frames.PUSH_PROMISE: (_on_push, None, None),
        frames.PING: (_on_ping, 8, False),
        frames.GOAWAY: (_ignore, None, False),
        frames.WINDOW_UPDATE: (_on_window_update, 4, None),
        frames.CONTINUATION: (_on_continuation, None, True),
    }
    """By type: the handler, the size of the payload if it is fixed, and whether the frame belongs to a stream."""


def _check_increment(window: int, increment: int) -> ErrorCode | None:
    if not increment:
        return ErrorCode.PROTOCOL_ERROR
    return ErrorCode.FLOW_CONTROL_ERROR if window + increment > _WINDOW_MAX else None


def _strip_padding(payload: bytes) -> bytes:
    if not payload or payload[0] >= len(payload):
        raise _ConnectionError(ErrorCode.PROTOCOL_ERROR, "invalid padding")
    return payload[1 : len(payload) - payload[0]]
