"""HTTP/2 against independent implementations: `hpack` encodes what we decode, and `h2` is the client."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import pairwise

import hpack
from h2.config import H2Configuration
from h2.connection import H2Connection
from h2.errors import ErrorCodes
from h2.events import DataReceived as ClientData
from h2.events import StreamEnded
from h2.settings import SettingCodes
from hypothesis import given, settings
from hypothesis import strategies as st

from ha.model.grpc import connection as http2
from ha.model.grpc.connection import Connection, ConnectionFailed, DataReceived, Event, RequestReceived
from ha.model.grpc.hpack import HeaderDecoder
from ha.model.grpc.status import RESPONSE_HEADERS, encode_trailers
from tests.fakes.grpc_client import HEADERS
from tests.properties.test_http_framing import CUTS, split

PREFACE_BYTES = 24

names = st.sampled_from([":path", "te", "grpc-timeout", "x-a", "x-long-name"])
values = st.text(st.characters(max_codepoint=255), max_size=60)
blocks = st.lists(
    st.tuples(
        st.lists(st.tuples(names, values), min_size=1, max_size=6),
        st.booleans(),  # Huffman codes
        st.sampled_from([None, 0, 50, 200, 4096]),  # a new size of the table
    ),
    max_size=8,
)


@given(blocks)
@settings(max_examples=150, deadline=None)
def test_headers_are_decoded_as_they_were_encoded(sent: list[tuple[list[tuple[str, str]], bool, int | None]]) -> None:
    encoder, decoder = hpack.Encoder(), HeaderDecoder(list_bytes=100_000)
    for headers, huffman, table_size in sent:
        if table_size is not None:
            encoder.header_table_size = table_size
        raw = [(name.encode(), value.encode("latin-1")) for name, value in headers]
        assert decoder.decode(encoder.encode(raw, huffman=huffman)) == headers


def new_client() -> H2Connection:
    client = H2Connection(H2Configuration(client_side=True))
    client.initiate_connection()
    return client


def merged(events: Sequence[Event]) -> dict[int, tuple[dict[str, str], bytes, bool]]:
    """Return headers, data and end of each request."""
    requests: dict[int, tuple[dict[str, str], bytes, bool]] = {}
    for event in events:
        if isinstance(event, RequestReceived):
            requests[event.stream_id] = dict(event.headers), b"", event.ended
        else:
            assert isinstance(event, DataReceived)
            headers, data, _ = requests[event.stream_id]
            requests[event.stream_id] = headers, data + event.data, event.ended
    return requests


@given(st.lists(st.binary(max_size=20_000), min_size=1, max_size=4), CUTS)
@settings(max_examples=60, deadline=None)
def test_requests_do_not_depend_on_how_the_bytes_are_split(bodies: list[bytes], cuts: list[int]) -> None:
    client, server = new_client(), Connection()
    for i, body in enumerate(bodies):
        client.send_headers(2 * i + 1, list(HEADERS.items()))
        for a, b in pairwise([*range(0, len(body), 9000), len(body)] if body else [0, 0]):
            client.send_data(2 * i + 1, body[a:b])
        client.end_stream(2 * i + 1)
        if i == 2:  # stay within the window of the connection
            break
    data = client.data_to_send()[PREFACE_BYTES:]
    events = [event for piece in split(data, cuts) for event in server.receive(piece)]
    assert merged(events) == {2 * i + 1: (HEADERS, body, True) for i, body in enumerate(bodies[:3])}


@given(st.binary(max_size=40), st.integers(0, 10_000), CUTS)
@settings(max_examples=300, deadline=None)
def test_damaged_input_never_raises(damage: bytes, place: int, cuts: list[int]) -> None:
    client, server = new_client(), Connection()
    for stream_id in (1, 3):
        client.send_headers(stream_id, list(HEADERS.items()))
        client.send_data(stream_id, b"\0\0\0\0\3abc", end_stream=stream_id == 1)
    client.ping(b"12345678")
    client.reset_stream(3)
    data = client.data_to_send()[PREFACE_BYTES:]
    at = place % len(data)
    events = [e for piece in split(data[:at] + damage + data[at + len(damage) :], cuts) for e in server.receive(piece)]
    failed = [event for event in events if isinstance(event, ConnectionFailed)]
    assert failed in ([], events[-1:])
    while server.take_output():
        pass
    assert not server.has_output


operations = st.lists(
    st.one_of(
        st.tuples(st.just("request"), st.integers(0, 200_000)),
        st.tuples(st.just("transfer"), st.integers(1, 5)),
        st.tuples(st.just("read"), st.integers(0, 7)),
        st.tuples(st.just("cancel"), st.integers(0, 7)),
        st.tuples(st.just("window"), st.sampled_from([0, 1, 100, 20_000, 65_535, 10**6])),
    ),
    max_size=40,
)


class Transfer:
    """A client and a server whose responses pass through flow-control windows."""

    def __init__(self) -> None:
        self.client, self.server = new_client(), Connection()
        self.expected: dict[int, bytes] = {}
        self.received: dict[int, bytes] = defaultdict(bytes)
        self.unread: dict[int, int] = defaultdict(int)
        self.ended: set[int] = set()
        self.client.receive_data(self.server.take_output())
        self.server.receive(self.client.data_to_send()[PREFACE_BYTES:])
        self.exchange()  # h2 would take the acknowledgement of its first settings for that of later ones

    def perform(self, operation: str, number: int) -> None:
        match operation:
            case "request":
                self.request(number)
            case "transfer":
                for _ in range(number):
                    self.exchange()
            case "read":
                self.read(2 * number + 1)
            case "cancel":
                self.cancel(2 * number + 1)
            case "window":
                self.client.update_settings({SettingCodes.INITIAL_WINDOW_SIZE: number})

    def request(self, size: int) -> None:
        """The server answers at once, with this many bytes."""
        stream_id = self.client.get_next_available_stream_id()
        self.client.send_headers(stream_id, list(HEADERS.items()), end_stream=True)
        self.exchange()
        body = bytes([stream_id % 251]) * size
        if body:
            self.server.respond(stream_id, RESPONSE_HEADERS, body, encode_trailers(0, ""))
        else:
            self.server.end(stream_id, RESPONSE_HEADERS + encode_trailers(0, ""))
        self.expected[stream_id] = body

    def exchange(self) -> bool:
        """Transfer one write in each direction. Returns whether there was anything."""
        output = self.server.take_output()
        assert len(output) <= http2.OUTPUT_BYTES + 20_000
        for event in self.client.receive_data(output):
            if isinstance(event, ClientData):
                self.received[event.stream_id] += event.data
                self.unread[event.stream_id] += event.flow_controlled_length
            elif isinstance(event, StreamEnded):
                self.ended.add(event.stream_id)
        data = self.client.data_to_send()
        assert not any(isinstance(event, ConnectionFailed) for event in self.server.receive(data))
        return bool(output or data)

    def read(self, stream_id: int) -> None:
        if size := self.unread.pop(stream_id, 0):
            self.client.acknowledge_received_data(size, stream_id)

    def cancel(self, stream_id: int) -> None:
        if self.expected.pop(stream_id, None) is not None and stream_id not in self.ended:
            self.client.reset_stream(stream_id, ErrorCodes.CANCEL)


@given(operations)
@settings(max_examples=150, deadline=None)
def test_every_response_arrives_through_any_windows(drawn: list[tuple[str, int]]) -> None:
    transfer = Transfer()
    for operation, number in drawn:
        transfer.perform(operation, number)
    while transfer.exchange():
        pass
    transfer.client.increment_flow_control_window(10**8)
    for stream_id in transfer.expected.keys() - transfer.ended:
        transfer.client.increment_flow_control_window(2 * 10**6, stream_id)
    while transfer.exchange():
        pass
    assert {stream_id: transfer.received[stream_id] for stream_id in transfer.expected} == transfer.expected
    assert set(transfer.expected) <= transfer.ended
