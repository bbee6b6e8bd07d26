"""Responses equal those of kube-apiserver v1.28.0 for the same objects, except for the accepted differences."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import pytest
import yaml

from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.etcd.api import PutRequest
from ha.model.etcd.commands import encode
from ha.model.kube.kinds import ENDPOINT_SLICE, kind_of
from ha.model.kube.meta import parse_time
from tests.fakes.apiserver import Api, api_server
from tests.fakes.world import FakeWorld

DATA = Path(__file__).parents[2] / "data" / "kube-apiserver-1.28"
RECORDING = json.loads((DATA / "recording.json").read_text())
ACCEPTED = yaml.safe_load((DATA / "differences.yaml").read_text())
REVISIONS = {"resourceVersion", "continue"}
"""Fields that must exist in both responses, but whose values depend on the history of the store."""


@pytest.fixture
async def api(world: FakeWorld) -> AsyncIterator[Api]:
    """An API server with the recorded objects, at the time of the recording."""
    world.skew("cp-1", parse_time(RECORDING["time"]) - world.host("cp-1").wall_clock())
    async with api_server(world) as api:
        await api.delete(ENDPOINT_SLICE.path("default"))  # not in the recording
        for obj in RECORDING["objects"]:
            kind, meta = kind_of(obj), obj["metadata"]
            key = kind.key(meta.get("namespace"), meta["name"]).encode()
            api.etcd.machine.apply(0, encode(PutRequest(key, codec_of(kind).encode(obj))))
        yield api


def _differences(ours: Any, recorded: Any, path: str = "") -> Iterator[str]:
    """Yield the paths at which two responses differ. Elements of a list are compared by name if they have one."""
    if isinstance(ours, dict) and isinstance(recorded, dict):
        for key in sorted(ours.keys() | recorded.keys()):
            if key not in ours or key not in recorded:
                yield f"{path}.{key} {'missing' if key in recorded else 'added'}"
            elif key not in REVISIONS:
                yield from _differences(ours[key], recorded[key], f"{path}.{key}")
    elif isinstance(ours, list) and isinstance(recorded, list):
        mine, theirs = _by_name(ours), _by_name(recorded)
        if [name for name in mine if name in theirs] != [name for name in theirs if name in mine]:
            yield f"{path} has another order"
        yield from _differences(mine, theirs, path)
    elif ours != recorded:
        yield f"{path} is {ours!r}, not {recorded!r}"


def _by_name(elements: list[Any]) -> dict[str, Any]:
    names = [e["name"] if isinstance(e, dict) and "name" in e else str(i) for i, e in enumerate(elements)]
    return dict(zip(names, elements, strict=True))


@pytest.mark.parametrize("name", RECORDING["responses"])
async def test_response_equals_the_recorded_one(api: Api, name: str) -> None:
    found = await _compare(api, name)
    assert [d for d in found if not any(fnmatchcase(d, entry["differs"]) for entry in ACCEPTED)] == []


async def test_accepted_differences_exist(api: Api) -> None:
    found = [d for name in RECORDING["responses"] for d in await _compare(api, name)]
    assert [e["differs"] for e in ACCEPTED if not any(fnmatchcase(d, e["differs"]) for d in found)] == []


async def _compare(api: Api, name: str) -> list[str]:
    recorded = RECORDING["responses"][name]
    ours = await api.request_json("GET", recorded["path"], accept=recorded["accept"])
    return list(_differences(ours, recorded["response"], name))
