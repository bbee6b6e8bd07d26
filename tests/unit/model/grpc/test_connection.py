"""Malformed and hostile input: the connection ends with the right error code, or only the stream does."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ha.model.grpc import frames
from ha.model.grpc.connection import (
    MAX_STREAMS,
    Connection,
    ConnectionFailed,
    DataReceived,
    RequestReceived,
    StreamReset,
)
from ha.model.grpc.frames import ErrorCode
from ha.model.grpc.hpack import encode_headers

HEADERS = encode_headers([(":method", "POST"), (":path", "/a"), ("content-type", "application/grpc")])
END = frames.END_HEADERS


def frame(kind: int, flags: int, stream_id: int, payload: bytes = b"") -> bytes:
    return frames.encode_header(len(payload), kind, flags, stream_id) + payload


def headers(stream_id: int, *, end: bool = False) -> bytes:
    return frame(frames.HEADERS, END | (frames.END_STREAM if end else 0), stream_id, HEADERS)


def window_update(stream_id: int, increment: int) -> bytes:
    return frame(frames.WINDOW_UPDATE, 0, stream_id, increment.to_bytes(4))


def setting(key: int, value: int) -> bytes:
    return frame(frames.SETTINGS, 0, 0, frames.encode_settings({key: value}))


def split(output: bytes) -> Iterator[tuple[int, int, int, bytes]]:
    """Yield type, flags, stream and payload of each frame."""
    while output:
        length_and_kind, flags, stream_id = frames.HEADER.unpack_from(output)
        length, kind = divmod(length_and_kind, 256)
        end = frames.HEADER.size + length
        yield kind, flags, stream_id, output[frames.HEADER.size : end]
        output = output[end:]


def sent(connection: Connection, *kinds: int) -> list[tuple[int, int, int, bytes]]:
    """Return the frames of these types in everything that the connection sends now."""
    output = b""
    while piece := connection.take_output():
        output += piece
    return [one for one in split(output) if one[0] in kinds]


@pytest.mark.parametrize(
    ("data", "code"),
    [
        pytest.param(b"\xff\xff\xff\0\0\0\0\0\0", ErrorCode.FRAME_SIZE_ERROR, id="frame too large"),
        pytest.param(frame(frames.PING, 0, 0, b"1234567"), ErrorCode.FRAME_SIZE_ERROR, id="short ping"),
        pytest.param(frame(frames.PING, 0, 1, b"12345678"), ErrorCode.PROTOCOL_ERROR, id="ping on a stream"),
        pytest.param(frame(frames.SETTINGS, 0, 0, b"12345"), ErrorCode.FRAME_SIZE_ERROR, id="half a setting"),
        pytest.param(frame(frames.SETTINGS, 0, 1), ErrorCode.PROTOCOL_ERROR, id="settings on a stream"),
        pytest.param(setting(frames.MAX_FRAME_SIZE, 1), ErrorCode.PROTOCOL_ERROR, id="small frames"),
        pytest.param(setting(frames.INITIAL_WINDOW_SIZE, 2**31), ErrorCode.FLOW_CONTROL_ERROR, id="initial window"),
        pytest.param(
            headers(1) + window_update(1, 2**30) + setting(frames.INITIAL_WINDOW_SIZE, 2**31 - 1),
            ErrorCode.FLOW_CONTROL_ERROR,
            id="initial window makes that of a stream too large",
        ),
        pytest.param(window_update(0, 0), ErrorCode.PROTOCOL_ERROR, id="window update of 0"),
        pytest.param(window_update(0, 2**31 - 1), ErrorCode.FLOW_CONTROL_ERROR, id="window too large"),
        pytest.param(window_update(3, 1), ErrorCode.PROTOCOL_ERROR, id="window of an idle stream"),
        pytest.param(frame(frames.DATA, 0, 0, b"x"), ErrorCode.PROTOCOL_ERROR, id="data on stream 0"),
        pytest.param(frame(frames.DATA, 0, 1, b"x"), ErrorCode.PROTOCOL_ERROR, id="data on an idle stream"),
        pytest.param(frame(frames.RST_STREAM, 0, 1, b"1234"), ErrorCode.PROTOCOL_ERROR, id="reset of an idle stream"),
        pytest.param(frame(frames.PUSH_PROMISE, END, 1, b"1234"), ErrorCode.PROTOCOL_ERROR, id="push"),
        pytest.param(headers(2), ErrorCode.PROTOCOL_ERROR, id="even stream"),
        pytest.param(
            headers(1) + frame(frames.DATA, frames.PADDED, 1, b"\3ab"), ErrorCode.PROTOCOL_ERROR, id="padding"
        ),
        pytest.param(headers(1) + frame(frames.DATA, frames.PADDED, 1), ErrorCode.PROTOCOL_ERROR, id="no padding"),
        pytest.param(frame(frames.HEADERS, END, 1, b"\xff"), ErrorCode.COMPRESSION_ERROR, id="malformed headers"),
        pytest.param(frame(frames.HEADERS, 0, 1, HEADERS) + headers(3), ErrorCode.PROTOCOL_ERROR, id="no continuation"),
        pytest.param(frame(frames.CONTINUATION, END, 1), ErrorCode.PROTOCOL_ERROR, id="only a continuation"),
        pytest.param(
            frame(frames.HEADERS, 0, 1, HEADERS) + frame(frames.CONTINUATION, END, 3),
            ErrorCode.PROTOCOL_ERROR,
            id="continuation of another stream",
        ),
        pytest.param(
            frame(frames.HEADERS, 0, 1, HEADERS) + 5 * frame(frames.CONTINUATION, 0, 1, b"x" * 16_000),
            ErrorCode.ENHANCE_YOUR_CALM,
            id="continuations without an end",
        ),
        pytest.param(
            100_000 * frame(frames.PING, 0, 0, b"12345678"), ErrorCode.ENHANCE_YOUR_CALM, id="pings without reading"
        ),
    ],
)
def test_violation_ends_the_connection(data: bytes, code: ErrorCode) -> None:
    connection = Connection()
    events = connection.receive(data + headers(101))
    assert isinstance(events[-1], ConnectionFailed)
    assert connection.receive(headers(103)) == []
    *_, (kind, _, _, payload) = split(connection.take_output())
    assert kind == frames.GOAWAY
    assert int.from_bytes(payload[4:8]) == code
    assert payload[8:].decode() == events[-1].reason
    assert not connection.has_output


@pytest.mark.parametrize(
    ("data", "code"),
    [
        pytest.param(window_update(1, 0), ErrorCode.PROTOCOL_ERROR, id="window update of 0"),
        pytest.param(window_update(1, 2**31 - 1), ErrorCode.FLOW_CONTROL_ERROR, id="window too large"),
        pytest.param(5 * frame(frames.DATA, 0, 1, b"x" * 16_000), ErrorCode.FLOW_CONTROL_ERROR, id="window exceeded"),
        pytest.param(headers(1), ErrorCode.PROTOCOL_ERROR, id="second headers without an end"),
        pytest.param(
            frame(frames.DATA, frames.END_STREAM, 1) + frame(frames.DATA, 0, 1),
            ErrorCode.STREAM_CLOSED,
            id="data after the end",
        ),
    ],
)
def test_violation_on_a_stream_ends_only_the_stream(data: bytes, code: ErrorCode) -> None:
    connection = Connection()
    connection.receive(headers(1))
    *_, last, other = connection.receive(data + headers(3))
    assert last == StreamReset(1)
    assert isinstance(other, RequestReceived)
    assert sent(connection, frames.RST_STREAM, frames.GOAWAY) == [(frames.RST_STREAM, 0, 1, code.to_bytes(4))]


def test_request_without_a_path_is_refused() -> None:
    connection = Connection()
    assert connection.receive(frame(frames.HEADERS, END, 1, encode_headers([(":method", "POST")]))) == []
    assert sent(connection, frames.RST_STREAM) == [(frames.RST_STREAM, 0, 1, ErrorCode.PROTOCOL_ERROR.to_bytes(4))]


def test_number_of_streams_is_limited() -> None:
    connection = Connection()
    assert len(connection.receive(b"".join(headers(2 * i + 1) for i in range(MAX_STREAMS + 1)))) == MAX_STREAMS
    last = 2 * MAX_STREAMS + 1
    assert sent(connection, frames.RST_STREAM) == [
        (frames.RST_STREAM, 0, last, ErrorCode.REFUSED_STREAM.to_bytes(4)),
    ]
    connection.receive(frame(frames.RST_STREAM, 0, 1, b"\0\0\0\x08"))
    assert len(connection.receive(headers(last + 2))) == 1


def test_headers_may_be_padded_prioritized_and_continued() -> None:
    connection = Connection()
    block = b"\2" + b"prior" + HEADERS[:10] + b"\0\0"
    start = frame(frames.HEADERS, frames.PADDED | frames.HAS_PRIORITY | frames.END_STREAM, 1, block)
    (event,) = connection.receive(start + frame(frames.CONTINUATION, END, 1, HEADERS[10:]))
    assert isinstance(event, RequestReceived)
    assert (event.headers[":path"], event.ended) == ("/a", True)


def test_frames_that_were_on_their_way_to_an_ended_stream_are_ignored() -> None:
    connection = Connection()
    connection.receive(headers(1))
    connection.end(1, b"")
    late = window_update(1, 5) + frame(frames.DATA, 0, 1, b"late") + headers(1, end=True)
    assert connection.receive(late + frame(frames.RST_STREAM, 0, 1, b"\0\0\0\x08")) == []
    connection.send_headers(1, b"")
    connection.send_data(1, b"late")
    connection.end(1, b"late")
    assert len(sent(connection, frames.HEADERS, frames.DATA)) == 1


def test_unknown_frames_and_settings_are_ignored() -> None:
    connection = Connection()
    (event,) = connection.receive(
        frame(99, 255, 7, b"?") + setting(99, 5) + frame(frames.PRIORITY, 0, 9, b"12345") + headers(1)
    )
    assert isinstance(event, RequestReceived)


def test_trailers_end_a_request() -> None:
    connection = Connection()
    assert connection.receive(headers(1) + headers(1, end=True))[1] == DataReceived(1, b"", ended=True)


def test_streams_take_turns() -> None:
    connection = Connection()
    connection.receive(headers(1) + headers(3) + window_update(0, 10**6) + setting(frames.INITIAL_WINDOW_SIZE, 10**6))
    for stream_id in (1, 3):
        connection.send_data(stream_id, b"x" * 100_000)
        connection.end(stream_id, b"trailers")
    order = [stream_id for kind, _, stream_id, _ in sent(connection, frames.DATA)]
    assert order == [1, 3] * 7


def test_smaller_initial_window_stops_a_stream_until_it_is_open_again() -> None:
    connection = Connection()
    connection.receive(headers(1))
    connection.send_data(1, b"x" * 10_000)
    assert len(sent(connection, frames.DATA)) == 1
    connection.send_data(1, b"y" * 60_000)
    connection.receive(setting(frames.INITIAL_WINDOW_SIZE, 100))  # 9,900 below zero
    assert sent(connection, frames.DATA) == []
    connection.receive(window_update(1, 9_900))
    assert sent(connection, frames.DATA) == []
    connection.receive(window_update(1, 5))
    assert sent(connection, frames.DATA) == [(frames.DATA, 0, 1, b"y" * 5)]


def test_pending_data_is_not_copied_to_the_output_before_it_is_taken() -> None:
    """A client with a huge window that reads nothing costs no more than its responses."""
    connection = Connection()
    connection.receive(headers(1) + window_update(0, 2**30) + setting(frames.INITIAL_WINDOW_SIZE, 2**30))
    connection.send_data(1, b"x" * 10**7)
    assert len(connection.take_output()) < 100_000
