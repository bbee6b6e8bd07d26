"""Messages and limits. `tests.e2e.clients` uses real clients."""

from __future__ import annotations

import pytest
from trio.testing import memory_stream_pair
from wsproto.frame_protocol import FrameProtocol

from ha.http import websocket
from ha.http.websocket import WebSocket, WebSocketError


async def test_messages_arrive_whole_and_a_ping_is_answered() -> None:
    client, (ours, theirs) = FrameProtocol(client=True, extensions=[]), memory_stream_pair()
    data = client.send_data(b"a" * 70_000, fin=False) + client.ping(b"p") + client.pong(b"q") + client.send_data(b"b")
    data += client.send_data("é") + client.send_data(b"") + client.close(1000)
    socket = WebSocket(ours, bytes(data[:3]))
    await theirs.send_all(data[3:])
    assert [await socket.receive() for _ in range(5)] == [b"a" * 70_000 + b"b", "é".encode(), b"", None, None]
    assert await theirs.receive_some() == b"\x8a\x01p"


@pytest.mark.parametrize(
    "data",
    [
        pytest.param(b"\x82\x01a", id="no mask"),
        pytest.param(b"\x82\xff" + (1 << 40).to_bytes(8) + bytes(4 + 101), id="large frame"),
        pytest.param(b"\x02\xe4" + bytes(4 + 100) + b"\x00\x81" + bytes(4 + 1), id="large message"),
        pytest.param(b"\x89\xfe\x01\x00", id="large ping"),
    ],
)
async def test_a_violation_is_an_error(monkeypatch: pytest.MonkeyPatch, data: bytes) -> None:
    monkeypatch.setattr(websocket, "_MAX_MESSAGE_BYTES", 100)
    with pytest.raises(WebSocketError):
        await WebSocket(memory_stream_pair()[0], data).receive()
