r"""HPACK (RFC 7541): the compression of headers in HTTP/2.

`HeaderDecoder` reads everything that a client may send: indexed headers, the dynamic table and Huffman codes. A server
of gRPC sends few headers of its own, so `encode_headers` writes plain literals, which need no state.

The Huffman code of appendix B is canonical: the symbols of each length, in order, determine all codes. So the table
lists only the symbols.

Rejected: the package ``hpack``. With it, a read costs the store 136 µs of CPU time instead of 63 µs (256 clients).
Remembering the last block closes that gap only for clients that repeat it. Clients in Go send a new ``grpc-timeout`` in
each call that has a deadline. Such a block takes ``hpack`` 85 µs, and this decoder 20 µs.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache, lru_cache
from typing import TypeAlias

Header: TypeAlias = tuple[str, str]

TABLE_BYTES = 4096
"""Maximum size of the dynamic table, unless the server announces another one."""
_ENTRY_BYTES = 32
"""What an entry counts in addition to its name and value."""
_INTEGER_BITS = 28

_WITH_VALUES = (
    (":method", "GET"), (":method", "POST"), (":path", "/"), (":path", "/index.html"), (":scheme", "http"),
    (":scheme", "https"), (":status", "200"), (":status", "204"), (":status", "206"), (":status", "304"),
    (":status", "400"), (":status", "404"), (":status", "500"), ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
)  # fmt: skip
_NAMES = """accept-language accept-ranges accept access-control-allow-origin age allow authorization cache-control
    content-disposition content-encoding content-language content-length content-location content-range content-type
    cookie date etag expect expires from host if-match if-modified-since if-none-match if-range if-unmodified-since
    last-modified link location max-forwards proxy-authenticate proxy-authorization range referer refresh retry-after
    server set-cookie strict-transport-security transfer-encoding user-agent vary via www-authenticate"""
_STATIC: tuple[Header, ...] = (("", ""), (":authority", ""), *_WITH_VALUES, *((name, "") for name in _NAMES.split()))
"""Appendix A. Its entries count from 1."""

_SYMBOLS = {
    5: b"012aceiost", 6: b" %-./3456789=A_bdfghlmnpru", 7: b":BCDEFGHIJKLMNOPQRSTUVWYjkqvwxyz", 8: b"&*,;XZ",
    10: b'!"()?', 11: b"'+|", 12: b"#>", 13: b"\0$@[]~", 14: b"^}", 15: b"<`{", 19: b"\\\xc3\xd0",
    20: bytes.fromhex("808283a2b8c2e0e2"),
    21: bytes.fromhex("99a1a7acb0b1b3d1d8d9e3e5e6"),
    22: bytes.fromhex("8184858688929a9ca0a3a4a9aaadb2b5b9babbbdbec4c6e4e8e9"),
    23: bytes.fromhex("0187898a8b8c8d8f93959697989b9d9ea5a6a8aeafb4b6b7bcbfc5e7ef"),
    24: bytes.fromhex("098e9091949fabced7e1eced"),
    25: bytes.fromhex("c7cfeaeb"),
    26: bytes.fromhex("c0c1c8c9cacdd2d5dadbeef0f2f3ff"),
    27: bytes.fromhex("cbccd3d4d6dddedff1f4f5f6f7f8fafbfcfdfe"),
    28: bytes.fromhex("020304050607080b0c0e0f1011121314151718191a1b1c1d1e1f7fdcf9"),
    30: b"\n\r\x16",
}  # fmt: skip
"""Appendix B: the symbols whose code has this many bits."""


class HpackError(Exception):
    """A header block is malformed, or its headers are too large. The connection cannot continue."""


class HeaderDecoder:
    """Decodes the header blocks of one connection, in order. `list_bytes` limits the headers of one block."""

    __slots__ = ("_list_bytes", "_max_bytes", "_repeated", "_size_bytes", "_table")

    def __init__(self, *, list_bytes: int) -> None:
        self._list_bytes = list_bytes
        self._table = list(_STATIC)
        """The static table, then the dynamic one, whose latest entry comes first."""
        self._size_bytes = 0
        """Size of the dynamic table."""
        self._max_bytes = TABLE_BYTES
        self._repeated: tuple[bytes, list[Header]] | None = None
        """The last block and its headers, unless it changed the table. Calls of one method often have equal blocks."""

    def decode(self, block: bytes) -> list[Header]:
        """Return the headers in a complete block. Raises HpackError."""
        if self._repeated is not None and self._repeated[0] == block:
            return self._repeated[1]
        try:
            return self._decode(block)
        except IndexError as error:
            raise HpackError("truncated header block, or an index without a header") from error

    def _decode(self, block: bytes) -> list[Header]:
        headers: list[Header] = []
        self._repeated = block, headers
        size_bytes = at = 0
        while at < len(block):
            first = block[at]
            if first >= 0x80:
                index, at = _read_integer(block, at, 0x7F)
                header = self._table[index]
            elif first & 0xE0 == 0x20:
                max_bytes, at = _read_integer(block, at, 0x1F)
                if headers or max_bytes > TABLE_BYTES:
                    raise HpackError("invalid size of the dynamic table")
                self._max_bytes = max_bytes
                self._evict()
                continue
            else:
                is_indexed = first >= 0x40
                index, at = _read_integer(block, at, 0x3F if is_indexed else 0x0F)
                name, at = (self._table[index][0], at) if index else _read_string(block, at)
                value, at = _read_string(block, at)
                header = name, value
                if is_indexed:
                    self._table.insert(len(_STATIC), header)
                    self._size_bytes += _size(header)
                    self._evict()
            if not header[0]:
                raise HpackError("header without a name")
            headers.append(header)
            size_bytes += _size(header)
            if size_bytes > self._list_bytes:
                raise HpackError(f"headers exceed {self._list_bytes} bytes")
        return headers

    def _evict(self) -> None:
        """Remove the oldest entries. An entry that exceeds the whole table empties it (section 4.4)."""
        self._repeated = None  # every change of the table calls this method
        while self._size_bytes > self._max_bytes:
            self._size_bytes -= _size(self._table.pop())


def _size(header: Header) -> int:
    return len(header[0]) + len(header[1]) + _ENTRY_BYTES


def _read_integer(block: bytes, at: int, mask: int) -> tuple[int, int]:
    """Return an integer whose first bits are the masked ones at `at`, and the position after it (section 5.1)."""
    value = block[at] & mask
    at += 1
    if value < mask:
        return value, at
    for shift in range(0, _INTEGER_BITS, 7):
        byte = block[at]
        at += 1
        value += (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
    raise HpackError("integer overflow")


def _read_string(block: bytes, at: int) -> tuple[str, int]:
    """Return a string and the position after it (section 5.2)."""
    is_huffman = block[at] >= 0x80
    length, at = _read_integer(block, at, 0x7F)
    data = block[at : at + length]
    if len(data) < length:
        raise HpackError("truncated string")
    return (_decode_huffman(data) if is_huffman else data).decode("latin-1"), at + length


def _codes() -> dict[int, bytes]:
    """Return the symbol of each code. A code is an integer with a leading 1, so that 01 and 001 differ."""
    codes, code, bits = {}, 0, 0
    for length, symbols in _SYMBOLS.items():
        code <<= length - bits
        bits = length
        for symbol in symbols:
            codes[1 << length | code] = bytes([symbol])
            code += 1
    return codes


_CODES = _codes()
_END_OF_STRING = (1 << 31) - 1


@lru_cache(maxsize=256)
def _decode_huffman(data: bytes) -> bytes:
    decoded, code = [], 1
    for byte in data:
        symbols, code = _decode_nibble(code, byte >> 4)
        decoded.append(symbols)
        symbols, code = _decode_nibble(code, byte & 15)
        decoded.append(symbols)
    if code > 0xFF or code & (code + 1):
        raise HpackError("invalid padding of a Huffman code")  # up to 7 bits, all ones
    return b"".join(decoded)


@cache
def _decode_nibble(code: int, nibble: int) -> tuple[bytes, int]:
    """Append four bits to an incomplete code. Returns the completed symbols, and the new incomplete code."""
    symbols = b""
    for shift in (3, 2, 1, 0):
        code = code << 1 | nibble >> shift & 1
        if code in _CODES:
            symbols += _CODES[code]
            code = 1
        elif code == _END_OF_STRING:
            raise HpackError("end of string in a Huffman code")
    return symbols, code


def encode_headers(headers: Iterable[Header]) -> bytes:
    """Encode headers as literals that enter no table."""
    return b"".join(b"\0" + _encode_string(name) + _encode_string(value) for name, value in headers)


def _encode_string(text: str) -> bytes:
    data = text.encode("latin-1")
    length = len(data)
    if length < 0x7F:
        return bytes([length]) + data
    encoded, rest = b"\x7f", length - 0x7F
    while rest >= 0x80:
        encoded += bytes([rest & 0x7F | 0x80])
        rest >>= 7
    return encoded + bytes([rest]) + data
