"""A reader that remembers a head gives the same result as one that parses it."""

import pytest

from ha.http.messages import Limits
from ha.http.parsing import RequestReader, ResponseReader

POST = b"POST /a HTTP/1.1\r\nhost: h\r\ncontent-length: 2\r\n\r\n"
OK = b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n"
CHUNKED = b"transfer-encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n"


def read_requests(*pieces, limits=None):
    reader = RequestReader(limits or Limits())
    for piece in pieces:
        reader.feed(piece)
    return list(reader.requests), reader.rejection, reader.closing, reader.in_message


def read_response(*pieces, head_only=False):
    reader = ResponseReader()
    reader.expect(head_only=head_only)
    for piece in pieces:
        reader.feed(piece)
    return reader.status, reader.headers, b"".join(reader.body), reader.complete, reader.keep_alive, reader.error


@pytest.mark.parametrize(
    "data",
    [
        POST + b"cd",
        POST + b"c",
        POST + b"cd" + POST,
        b"POST /a HTTP/1.1\r\nhost: h\r\n" + CHUNKED,
        b"GET / HTTP/1.0\r\nconnection: keep-alive\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n",
        b"GET / HTTP/1.1\r\nhost: h\r\norigin: http://other\r\n\r\n",
    ],
)
def test_a_repeated_request_is_read_as_before(data) -> None:
    read_requests(POST + b"ab")
    assert read_requests(data) == read_requests(data) == read_requests(data[:1], data[1:])


def test_a_known_head_does_not_pass_a_lower_limit() -> None:
    read_requests(POST + b"ab")
    assert read_requests(POST + b"ab", limits=Limits(body_bytes=1))[1].status == 413


@pytest.mark.parametrize("head_only", [False, True])
@pytest.mark.parametrize(
    "data",
    [
        OK + b"cd",
        OK + b"c",
        OK + b"cde",
        b"HTTP/1.1 100 Continue\r\n\r\n" + OK + b"cd",
        b"HTTP/1.1 200 OK\r\n" + CHUNKED,
        b"HTTP/1.1 200 OK\r\n\r\ncd",
        b"HTTP/1.1 204 No Content\r\n\r\n",
    ],
)
def test_a_repeated_response_is_read_as_before(data, head_only) -> None:
    read_response(OK + b"ab")
    parsed = read_response(data[:1], data[1:], head_only=head_only)
    assert read_response(data, head_only=head_only) == read_response(data, head_only=head_only) == parsed
