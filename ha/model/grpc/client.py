"""The client's side of one gRPC call. The kubelet uses it for probes.

The connection serves only this call, and each message fits in one frame. So there is no flow control, and a
response has at most 64 KiB. The first call imports h2, because most kubelets never make one.
"""

from __future__ import annotations

from urllib.parse import unquote

from ha.model.grpc.status import INTERNAL, OK, UNKNOWN, StatusError
from ha.world import Stream

_RECEIVE_BYTES = 64 << 10
_PREFIX_BYTES = 5


async def request(stream: Stream, path: str, message: bytes, *, authority: str) -> bytes:
    """Return the response to a call on a new connection. `path`: ``/package.Service/Method``.

    Raises StatusError if the call fails, and what the stream raises.
    """
    from h2 import config, connection, events, exceptions  # noqa: PLC0415  (see above)

    headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", authority),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ]
    client = connection.H2Connection(config.H2Configuration(header_encoding="latin-1"))
    received, body = dict[str, str](), b""
    try:
        client.initiate_connection()
        client.send_headers(1, headers)
        client.send_data(1, b"\0" + len(message).to_bytes(4) + message, end_stream=True)
        while True:
            if output := client.data_to_send():
                await stream.send_all(output)
            if not (data := await stream.receive_some(_RECEIVE_BYTES)):
                raise StatusError(INTERNAL, "the server closed the connection")
            for event in client.receive_data(data):
                if isinstance(event, events.ResponseReceived | events.TrailersReceived):
                    received |= {str(name): str(value) for name, value in event.headers}
                elif isinstance(event, events.DataReceived):
                    body += event.data
                elif isinstance(event, events.StreamEnded):
                    _check_status(received)
                    return body[_PREFIX_BYTES:]
                elif isinstance(event, events.StreamReset | events.ConnectionTerminated):
                    raise StatusError(INTERNAL, "the server ended the call without a status")
    except exceptions.H2Error as error:
        raise StatusError(INTERNAL, f"HTTP/2 failed: {error!r}") from error


def _check_status(headers: dict[str, str]) -> None:
    code = headers.get("grpc-status", "")
    if code != str(OK):
        message = unquote(headers.get("grpc-message", "")) or f"HTTP status {headers.get(':status')}"
        raise StatusError(int(code) if code.isdecimal() and len(code) <= 2 else UNKNOWN, message)
