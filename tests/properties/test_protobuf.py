"""Damaged protobuf bodies are rejected with ValueError, which becomes a 400, or decoded to some JSON object."""

from __future__ import annotations

import base64
import json
from contextlib import suppress
from pathlib import Path

import orjson
from hypothesis import given
from hypothesis import strategies as st

from ha.model.controlplane.apiserver.protobuf import decode_protobuf
from tests.fakes.protobuf import encode_protobuf

DATA = Path(__file__).parents[1] / "data"
BODIES = [base64.b64decode(recorded["body"]) for recorded in json.loads((DATA / "protobuf-bodies.json").read_text())]
BODIES += map(encode_protobuf, json.loads((DATA / "kube-apiserver-1.28" / "recording.json").read_text())["objects"])


@given(
    body=st.sampled_from(BODIES),
    changes=st.lists(st.tuples(st.floats(0, 1, exclude_max=True), st.integers(0, 255)), min_size=1, max_size=4),
    length=st.floats(0.5, 1),
)
def test_a_damaged_body_is_rejected_or_still_json(body: bytes, changes: list[tuple[float, int]], length: float) -> None:
    damaged = bytearray(body[: round(len(body) * length)])
    for at, byte in changes:
        damaged[int(at * len(damaged))] = byte
    with suppress(ValueError):
        assert isinstance(orjson.loads(orjson.dumps(decode_protobuf(bytes(damaged), "Pod"))), dict)
