"""HTTP/2 frames (RFC 9113, sections 4, 6 and 7): types, flags, settings, error codes, and how they are written."""

from __future__ import annotations

from enum import IntEnum
from struct import Struct

HEADER = Struct(">LBL")
"""Payload length (24 bits) and type (8 bits) in one number, then flags and stream."""

DATA, HEADERS, PRIORITY, RST_STREAM, SETTINGS, PUSH_PROMISE, PING, GOAWAY, WINDOW_UPDATE, CONTINUATION = range(10)
ACK = END_STREAM = 0x1
END_HEADERS, PADDED, HAS_PRIORITY = 0x4, 0x8, 0x20
MAX_CONCURRENT_STREAMS, INITIAL_WINDOW_SIZE, MAX_FRAME_SIZE, MAX_HEADER_LIST_SIZE = 3, 4, 5, 6


class ErrorCode(IntEnum):
    NO_ERROR = 0
    PROTOCOL_ERROR = 1
    FLOW_CONTROL_ERROR = 3
    STREAM_CLOSED = 5
    FRAME_SIZE_ERROR = 6
    REFUSED_STREAM = 7
    CANCEL = 8
    COMPRESSION_ERROR = 9
    ENHANCE_YOUR_CALM = 11


def encode_header(length: int, kind: int, flags: int, stream_id: int) -> bytes:
    """Encode the header of a frame, which its payload follows."""
    return HEADER.pack(length << 8 | kind, flags, stream_id)


def encode_settings(settings: dict[int, int]) -> bytes:
    """Encode the payload of a SETTINGS frame."""
    return b"".join(key.to_bytes(2) + value.to_bytes(4) for key, value in settings.items())
