"""The examples of RFC 7541, appendix C, and malformed blocks."""

from __future__ import annotations

import pytest

from ha.model.grpc.hpack import Header, HeaderDecoder, HpackError, encode_headers

TABLE_OF_256_BYTES = "3fe101"
"""An update that the responses in the appendix assume."""
DATE = "Mon, 21 Oct 2013 20:13:2{} GMT"
COOKIE = "foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1"
REQUESTS: list[list[Header]] = [
    [(":method", "GET"), (":scheme", "http"), (":path", "/"), (":authority", "www.example.com")],
    [
        (":method", "GET"),
        (":scheme", "http"),
        (":path", "/"),
        (":authority", "www.example.com"),
        ("cache-control", "no-cache"),
    ],
    [
        (":method", "GET"),
        (":scheme", "https"),
        (":path", "/index.html"),
        (":authority", "www.example.com"),
        ("custom-key", "custom-value"),
    ],
]
RESPONSES: list[list[Header]] = [
    [
        (":status", "302"),
        ("cache-control", "private"),
        ("date", DATE.format(1)),
        ("location", "https://www.example.com"),
    ],
    [
        (":status", "307"),
        ("cache-control", "private"),
        ("date", DATE.format(1)),
        ("location", "https://www.example.com"),
    ],
    [
        (":status", "200"),
        ("cache-control", "private"),
        ("date", DATE.format(2)),
        ("location", "https://www.example.com"),
        ("content-encoding", "gzip"),
        ("set-cookie", COOKIE),
    ],
]


def decoder() -> HeaderDecoder:
    return HeaderDecoder(list_bytes=10_000)


@pytest.mark.parametrize(
    ("block", "header"),
    [
        ("400a637573746f6d2d6b65790d637573746f6d2d686561646572", ("custom-key", "custom-header")),
        ("040c2f73616d706c652f70617468", (":path", "/sample/path")),
        ("100870617373776f726406736563726574", ("password", "secret")),
        ("82", (":method", "GET")),
    ],
)
def test_single_headers_of_c_2(block: str, header: Header) -> None:
    assert decoder().decode(bytes.fromhex(block)) == [header]


@pytest.mark.parametrize(
    ("blocks", "headers"),
    [
        pytest.param(
            [
                "828684410f7777772e6578616d706c652e636f6d",
                "828684be58086e6f2d6361636865",
                "828785bf400a637573746f6d2d6b65790c637573746f6d2d76616c7565",
            ],
            REQUESTS,
            id="C.3 requests",
        ),
        pytest.param(
            [
                "828684418cf1e3c2e5f23a6ba0ab90f4ff",
                "828684be5886a8eb10649cbf",
                "828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf",
            ],
            REQUESTS,
            id="C.4 requests with Huffman codes",
        ),
        pytest.param(
            [
                TABLE_OF_256_BYTES
                + "4803333032580770726976617465611d4d6f6e2c203231204f637420323031332032303a31333a3231"
                "20474d546e1768747470733a2f2f7777772e6578616d706c652e636f6d",
                "4803333037c1c0bf",
                (
                    "88c1611d4d6f6e2c203231204f637420323031332032303a31333a323220474d54c05a04677a69707738666f6f3d4153444a4b48"
                    "514b425a584f5157454f50495541585157454f49553b206d61782d6167653d333630303b2076657273696f6e3d31"
                ),
            ],
            RESPONSES,
            id="C.5 responses",
        ),
        pytest.param(
            [
                TABLE_OF_256_BYTES
                + "488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad17"
                "1863c78f0b97c8e9ae82ae43d3",
                "4883640effc1c0bf",
                (
                    "88c16196d07abe941054d444a8200595040b8166e084a62d1bffc05a839bd9ab77ad94e7821dd7f2e6c7b335dfdfcd5b3960d5af"
                    "27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007"
                ),
            ],
            RESPONSES,
            id="C.6 responses with Huffman codes",
        ),
    ],
)
def test_blocks_of_one_connection(blocks: list[str], headers: list[list[Header]]) -> None:
    connection = decoder()
    assert [connection.decode(bytes.fromhex(block)) for block in blocks] == headers


@pytest.mark.parametrize(
    "block",
    [
        pytest.param("80", id="index 0"),
        pytest.param("be", id="index after the table"),
        pytest.param("ff" + "ff" * 10, id="integer without an end"),
        pytest.param("82" + TABLE_OF_256_BYTES, id="size of the table after a header"),
        pytest.param("3fe21f", id="size of the table above the limit"),
        pytest.param("4003616263", id="no value"),
        pytest.param("000a616263", id="string longer than the block"),
        pytest.param("00000161", id="empty name"),
        pytest.param("448500ffffffff", id="end of string in a Huffman code"),
        pytest.param("4482ff00", id="padding with zeros"),
        pytest.param("4482f8ff", id="padding of a whole byte"),
    ],
)
def test_malformed_block_is_an_error(block: str) -> None:
    with pytest.raises(HpackError):
        decoder().decode(bytes.fromhex(block))


def test_size_of_the_headers_is_limited() -> None:
    """A block of one byte per header can name a large entry of the table again and again."""
    connection = decoder()
    connection.decode(b"\x40\x01a\x7f\x81\x16" + b"v" * 2944)
    connection.decode(b"\xbe" * 3)
    with pytest.raises(HpackError, match="exceed"):
        connection.decode(b"\xbe" * 4)


def test_encoded_headers_can_be_decoded() -> None:
    headers = [("a", ""), ("b", "x" * 126), ("c", "x" * 127), ("d", "x" * 128), ("e", "x" * 3000)]
    assert decoder().decode(encode_headers(headers)) == headers


def test_repeated_block_follows_the_changes_of_the_table() -> None:
    decoder = HeaderDecoder(list_bytes=1000)
    add_a, add_b, newest, third = b"\x40\x01a\x011", b"\x40\x01b\x012", b"\xbe", b"\xc0"
    blocks = [add_a, newest, newest, add_b, add_b, newest, third]
    assert "".join(name for block in blocks for name, _ in decoder.decode(block)) == "aaabbba"
