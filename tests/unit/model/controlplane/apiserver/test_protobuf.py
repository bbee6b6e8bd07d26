import base64
import json
from pathlib import Path
from typing import Any

import pytest

from ha.model.controlplane.apiserver.messages import fields_of
from ha.model.controlplane.apiserver.protobuf import decode_protobuf
from ha.model.controlplane.apiserver.validation import prune
from ha.model.kube.kinds import KINDS, Kind
from tests.fakes.protobuf import encode_protobuf, field, varint

DATA = Path(__file__).parents[4] / "data"
KUBECTL = json.loads((DATA / "protobuf-bodies.json").read_text())
"""Bodies that kubectl v1.37.1 sent, and the output of the same command with ``--dry-run=client -o json``."""
RECORDED = json.loads((DATA / "kube-apiserver-1.28" / "recording.json").read_text())["objects"]

FULL_POD = {
    "apiVersion": "v1",
    "kind": "Pod",
    "metadata": {
        "name": "a",
        "creationTimestamp": "2026-01-01T00:00:00Z",
        "deletionGracePeriodSeconds": 0,
        "labels": {"empty": "", "a": "b"},
        "managedFields": [{"manager": "m", "fieldsType": "FieldsV1", "fieldsV1": {"f:data": {".": {}}}}],
    },
    "spec": {
        "volumes": [
            {"name": "v", "configMap": {"name": "c", "items": [{"key": "k", "path": "p", "mode": 0}]}},
            {"name": "e", "emptyDir": {"sizeLimit": "1Gi"}},
        ],
        "containers": [
            {
                "name": "c",
                "resources": {"limits": {"cpu": "500m", "memory": "1Gi"}},
                "livenessProbe": {"httpGet": {"port": "http"}, "periodSeconds": 5},
                "readinessProbe": {"tcpSocket": {"port": 80}},
            }
        ],
        "securityContext": {"supplementalGroups": [0, 7], "runAsUser": 0, "runAsNonRoot": False},
        "tolerations": [{"key": "k", "operator": "Exists", "tolerationSeconds": -1}],
    },
    "status": {},
}


@pytest.mark.parametrize("recorded", KUBECTL, ids=lambda recorded: recorded["command"])
def test_a_body_of_kubectl_becomes_the_object_that_it_prints(recorded: dict[str, Any]) -> None:
    assert decode_protobuf(base64.b64decode(recorded["body"]), "") == recorded["object"]


@pytest.mark.parametrize("obj", [FULL_POD, *RECORDED], ids=lambda obj: f"{obj['kind']} {obj['metadata']['name']}")
def test_an_object_is_the_same_as_from_json(obj: dict[str, Any]) -> None:
    assert prune(decode_protobuf(encode_protobuf(obj), "")) == prune(obj)


def _body(raw: bytes, kind: str = "ConfigMap") -> bytes:
    return b"k8s\0" + field(1, field(1, b"v1") + field(2, kind.encode())) + field(2, raw)


def test_fields_of_newer_clients_are_skipped() -> None:
    unknown = field(99, b"x") + varint(98 << 3) + varint(7) + varint(97 << 3 | 5) + b"1234" + varint(96 << 3 | 1)
    body = _body(unknown + b"12345678" + field(1, field(1, b"a")))
    assert decode_protobuf(body, "") == {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "a"}}


def test_a_body_without_a_kind_has_the_expected_one() -> None:
    assert decode_protobuf(b"k8s\0" + field(2, field(1, field(1, b"a"))), "Pod") == {"metadata": {"name": "a"}}


def test_numbers_may_be_packed() -> None:
    context = field(4, varint(1) + varint(300) + varint(-1))
    (number,) = (n for n, f in fields_of("PodSpec").items() if f.name == "securityContext")
    decoded = decode_protobuf(_body(field(2, field(number, context)), "Pod"), "")
    assert decoded["spec"]["securityContext"] == {"supplementalGroups": [1, 300, -1]}


@pytest.mark.parametrize(
    ("body", "error"),
    [
        (b"", "does not appear to be a protobuf message"),
        (b"{}", "does not appear to be a protobuf message"),
        (b"k8s\0\x12\x05abc", "unexpected EOF"),
        (b"k8s\0\x12", "unexpected EOF"),
        (b"k8s\0" + b"\xff" * 20, "integer overflow"),
        (b"k8s\0\x0b", "illegal wire type 3"),
        (_body(b"", "Nope"), 'no kind "Nope" is registered for version "v1"'),
        (_body(b"", "Time"), 'no kind "Time" is registered'),
        (_body(varint(1 << 3) + b"\1"), "wrong wire type"),
        (_body(field(4, b"\1")), "wrong wire type"),
        (_body(field(1, field(1, b"\xff"))), "can't decode byte 0xff"),
        (_body(field(1, field(8, varint(1 << 3) + varint(2**62)))), "time out of range"),
        (_body(field(1, field(17, field(7, field(1, b"{nope"))))), "expected|unexpected|char"),
        (_body(field(1, b"") * 250_001), "too many fields"),
    ],
)
def test_an_invalid_body_is_a_value_error(body: bytes, error: str) -> None:
    with pytest.raises(ValueError, match=error):
        decode_protobuf(body, "ConfigMap")


@pytest.mark.parametrize("kind", [kind for kind in KINDS if not kind.computed], ids=lambda kind: kind.kind)
def test_every_kind_is_decoded(kind: Kind) -> None:
    obj = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": "a"}}
    assert decode_protobuf(encode_protobuf(obj), "") == obj
