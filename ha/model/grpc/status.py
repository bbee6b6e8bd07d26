"""How a call ends: a code, a message, and their headers. Also the header that limits a call's time."""

from __future__ import annotations

from urllib.parse import quote

from ha.model.grpc.hpack import encode_headers

OK = 0
CANCELLED = 1
UNKNOWN = 2
DEADLINE_EXCEEDED = 4
RESOURCE_EXHAUSTED = 8
UNIMPLEMENTED = 12
INTERNAL = 13

RESPONSE_HEADERS = encode_headers([(":status", "200"), ("content-type", "application/grpc")])
OK_TRAILERS = encode_headers([("grpc-status", "0"), ("grpc-message", "")])
_UNQUOTED = "".join(map(chr, range(0x20, 0x7F))).replace("%", "")
_UNITS_S = {"H": 3600.0, "M": 60.0, "S": 1.0, "m": 1e-3, "u": 1e-6, "n": 1e-9}


class StatusError(Exception):
    """Ends a call with a status other than OK."""

    def __init__(self, code: int, message: str) -> None:
        super().__init__(message)
        self.code = code
        self.message = message


def encode_trailers(code: int, message: str) -> bytes:
    """Encode the trailers that end a call. The message is percent-encoded."""
    if code == OK:
        return OK_TRAILERS
    return encode_headers([("grpc-status", str(code)), ("grpc-message", quote(message, safe=_UNQUOTED))])


def parse_timeout(text: str) -> float:
    """Return the seconds in a grpc-timeout header, such as ``"100m"``. Raises StatusError."""
    digits, unit = text[:-1], text[-1:]
    if unit not in _UNITS_S or not digits.isdecimal() or len(digits) > 8:
        raise StatusError(INTERNAL, f"malformed grpc-timeout: {text!r}")
    return int(digits) * _UNITS_S[unit]
