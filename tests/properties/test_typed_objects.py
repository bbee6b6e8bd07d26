"""The API server stores or rejects every object that matches its schema. It never fails."""

from __future__ import annotations

import orjson
import pytest
import trio
from hypothesis import given, settings
from hypothesis import strategies as st

from ha.model.controlplane.apiserver.typecheck import decode
from ha.model.kube.kinds import Kind, Object
from ha.world.sim.clock import SimClock
from ha.world.sim.scheduling import deterministic
from tests.fakes.apiserver import api_server
from tests.fakes.objects import STORED, draw_object
from tests.fakes.world import FakeWorld


async def write_all(kind: Kind, objects: list[Object]) -> int:
    """Create objects, then update them and their status. Return how many were valid."""
    created = 0
    async with FakeWorld(seed=1) as world, api_server(world) as api:
        for obj in objects:
            response = await api.request("POST", kind.path("default"), obj)
            assert response.status in {201, 403, 422}, (obj, response)  # 403: unknown priority class
            if response.status != 201:
                continue
            created += 1
            made = orjson.loads(response.body)
            for subresource in (None, "status"):
                path = kind.path("default", made["metadata"]["name"], subresource)
                response = await api.request("PUT", path, {**made, **obj})
                assert response.status in {200, 404, 409, 422}, (obj, response)
    return created


@pytest.mark.parametrize("kind", STORED, ids=[kind.kind for kind in STORED])
@settings(max_examples=3, deadline=None)
@given(seed=st.integers(0, 10**6))
def test_typed_object_is_stored_or_invalid(kind: Kind, seed: int) -> None:
    objects = [draw_object(kind, seed + i) for i in range(20)]
    for obj in objects:
        decoded, unknown = decode(kind, obj)  # quantities that are numbers become strings
        assert unknown == []
        assert decode(kind, decoded) == (decoded, [])
    with deterministic(seed=0):
        assert trio.run(write_all, kind, objects, clock=SimClock()) > 0
