from __future__ import annotations

from typing import Any

import pytest

from ha.model.kube.kinds import Object
from ha.model.kube.volumes import claim_names, find_mismatch, find_reserved, find_smallest


def volume(name: str, size: str = "1Gi", *, labels: dict[str, str] | None = None, **spec: Any) -> Object:
    modes = {"accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"}
    return {
        "metadata": {"name": name, "labels": labels or {}},
        "spec": {**modes, "capacity": {"storage": size}, **spec},
        "status": {"phase": "Available"},
    }


def claim(size: str = "1Gi", **spec: Any) -> Object:
    modes = {"accessModes": ["ReadWriteOnce"], "volumeMode": "Filesystem"}
    return {
        "metadata": {"name": "data", "namespace": "default", "uid": "u"},
        "spec": {**modes, "resources": {"requests": {"storage": size}}, **spec},
    }


def test_a_claim_gets_the_smallest_volume_that_is_large_enough() -> None:
    volumes = [volume("large", "1Ti"), volume("fitting", "2Gi"), volume("small", "500Mi")]
    assert find_smallest(claim(), volumes) == volumes[1]
    assert find_smallest(claim("2Ti"), volumes) is None


def test_a_selector_restricts_the_volumes() -> None:
    volumes = [volume("a", labels={"disk": "hdd"}), volume("b", "2Gi", labels={"disk": "ssd"})]
    assert find_smallest(claim(selector={"matchLabels": {"disk": "ssd"}}), volumes) == volumes[1]


@pytest.mark.parametrize(
    ("wanted", "mismatch"),
    [
        ({}, None),
        ({"size": "2Gi"}, "requested PV is too small"),
        ({"storageClassName": "fast"}, "storageClassName does not match"),
        ({"volumeMode": "Block"}, "incompatible volumeMode"),
        ({"accessModes": ["ReadWriteMany"]}, "incompatible accessMode"),
    ],
)
def test_a_mismatch_has_a_reason(wanted: dict[str, Any], mismatch: str | None) -> None:
    assert find_mismatch(volume("a"), claim(**wanted)) == mismatch


def test_a_reserved_volume_belongs_to_one_claim() -> None:
    reference = {"namespace": "default", "name": "data"}
    reserved = volume("a", claimRef=reference)
    wanted = claim(storageClassName="standard")
    assert find_reserved(wanted, [reserved]) == reserved
    assert find_smallest(wanted, [reserved]) is None
    assert find_reserved(wanted, [volume("a", claimRef={**reference, "uid": "of an earlier claim"})]) is None


def test_the_claims_of_a_pod() -> None:
    source = {"persistentVolumeClaim": {"claimName": "data"}}
    volumes = [{"name": "a", **source}, {"name": "b", **source}, {"name": "c", "emptyDir": {}}]
    assert claim_names({"spec": {"volumes": volumes}}) == ["data"]
    assert claim_names({"spec": {}}) == []
