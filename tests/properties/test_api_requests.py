"""Random requests that the API server's own OpenAPI document describes never cause an internal error."""

from __future__ import annotations

from random import Random
from typing import Any
from urllib.parse import quote, urlencode

import orjson
import pytest

from ha.model.kube.kinds import KINDS, Kind
from tests.fakes.apiserver import PODS, Api, api_server, pod
from tests.fakes.objects import draw_object
from tests.fakes.world import FakeWorld

REQUESTS = 300
NAMES = ["p", "d", "a", "b", "default", "kube-system", "é b", "a" * 254]
QUERY = {
    "continue": ["", "a", "eyJ2IjoxfQ"],
    "dryRun": ["All", "None"],
    "fieldManager": ["m", "m" * 129],
    "fieldSelector": ["metadata.name=p", "spec.nodeName!=a", "status.phase", "a=b,"],
    "fieldValidation": ["Strict", "Ignore", "x"],
    "force": ["true"],
    "gracePeriodSeconds": ["0", "-1", "x"],
    "labelSelector": ["app=web", "a in (b,c)", "!a", "a in (b", "="],
    "limit": ["1", "-1", "x", "99999999999999999999"],
    "propagationPolicy": ["Foreground", "Orphan", "x"],
    "resourceVersion": ["0", "1", "x"],
    "resourceVersionMatch": ["Exact", "NotOlderThan", "x"],
}
CONTENT_TYPES = [
    "application/json",
    "application/json-patch+json",
    "application/merge-patch+json",
    "application/strategic-merge-patch+json",
    "application/apply-patch+yaml",
    "application/yaml",
    "application/vnd.kubernetes.protobuf",
    "text/plain",
]
ACCEPTED = ["application/json", "application/json;as=Table;v=v1;g=meta.k8s.io", "application/yaml", "*/*", "text/html"]
PATCHES: list[Any] = [
    [{"op": "replace", "path": "/spec", "value": 1}],
    [{"op": "remove", "path": "/metadata"}, {"op": "test", "path": "/a/-/b", "value": None}],
    [{"op": "move", "from": "/metadata/name", "path": "/spec/containers/-"}],
    {"spec": None, "metadata": {"labels": {"a": None}}},
    {"$patch": "replace"},
    {"spec": {"containers": [{"name": "c", "$patch": "delete"}], "$setElementOrder/containers": [{"name": "c"}]}},
]


class RequestGenerator:
    """Draws a method, a path, a query and a body. Half of the bodies fit the path."""

    def __init__(self, document: Any, seed: int) -> None:
        self._random = Random(seed)
        self._operations = [
            (path, method, operation["x-kubernetes-group-version-kind"])
            for path, item in document["paths"].items()
            for method, operation in item.items()
        ]
        self._kinds = {(kind.group, kind.version, kind.kind): kind for kind in KINDS}

    def draw(self) -> tuple[str, str, bytes, dict[str, str]]:
        path, method, target = self._random.choice(self._operations)
        kind = self._kinds[target["group"], target["version"], target["kind"]]
        name, namespace = self._draw_name("p"), self._draw_name("default")
        path = path.replace("{namespace}", quote(namespace)).replace("{name}", quote(name))
        names = self._random.sample(sorted(QUERY), self._random.choice([0, 0, 1, 2]))
        query = urlencode({name: self._random.choice(QUERY[name]) for name in names})
        headers = {"accept": self._random.choice(ACCEPTED), "content-type": self._random.choice(CONTENT_TYPES)}
        if self._random.random() < 0.5:
            headers |= {"accept": "application/json", "content-type": CONTENT_TYPES[3 if method == "patch" else 0]}
        return method.upper(), f"{path}?{query}" if query else path, self._draw_body(method, kind, name), headers

    def _draw_name(self, usual: str) -> str:
        return usual if self._random.random() < 0.8 else self._random.choice(NAMES)

    def _draw_body(self, method: str, kind: Kind, name: str) -> bytes:
        if method in ("get", "delete") and self._random.random() < 0.8:
            return b""
        if method == "patch" and self._random.random() < 0.5:
            return orjson.dumps(self._random.choice(PATCHES))
        other = self._random.choice(KINDS)
        obj = draw_object(kind if self._random.random() < 0.8 else other, self._random.getrandbits(32))
        obj["metadata"]["name"] = name
        body = orjson.dumps(obj)
        if self._random.random() < 0.1:
            cut = self._random.randrange(len(body))
            body = body[:cut] + self._random.randbytes(2) + body[cut + 1 :]
        return body


@pytest.mark.parametrize("seed", range(1))
async def test_no_request_causes_an_internal_error(world: FakeWorld, seed: int) -> None:
    async with api_server(world) as api:
        requests = RequestGenerator(await api.get("/openapi/v2"), seed)
        successes = 0
        for number in range(REQUESTS):
            successes += await _status(api, requests, number) < 300
        assert successes > REQUESTS / 10


async def _status(api: Api, requests: RequestGenerator, number: int) -> int:
    method, path, body, headers = requests.draw()
    response = await api.client.request(method, path, body=body, headers=headers, timeout_s=60)
    assert response.status < 500, (number, method, path, headers, body[:2000], response.body[:2000])
    return response.status


COPY = {"op": "copy", "from": "/metadata", "path": "/metadata/a"}
HOSTILE = {
    "open lists": b"[" * 200_000,
    "deep lists": b"[" * 200_000 + b"]" * 200_000,
    "deep objects": b'{"a":' * 1000 + b"1" + b"}" * 1000,
    "deep YAML": b"- " * 200_000,
    "YAML aliases": b"a: &a [*a]",
    "YAML tags": b"a: !!bool x",
    "long number": b"[" + b"1" * 5000,
    "deepening copies": orjson.dumps([COPY] * 300),
    "doubling copies": orjson.dumps([{**COPY, "path": f"/metadata/a{i}"} for i in range(60)]),
}


@pytest.mark.parametrize("name", HOSTILE)
async def test_a_hostile_body_is_rejected(world: FakeWorld, name: str) -> None:
    async with api_server(world) as api:
        for content_type in CONTENT_TYPES:
            method, path = "PATCH" if "patch" in content_type else "PUT", "/api/v1/namespaces/default?fieldManager=m"
            response = await api.request(method, path, HOSTILE[name], content_type=content_type)
            assert 400 <= response.status < 500, (content_type, response.body[:300])


async def test_huge_numbers_cause_no_internal_error(world: FakeWorld) -> None:
    huge = "1" * 5000
    async with api_server(world) as api:
        await api.post(PODS, pod("p", nodeName="n", terminationGracePeriodSeconds=2**63 - 1))
        await api.delete(f"{PODS}/p")
        await api.get(f"{PODS}?resourceVersion={huge}", expect=400)
        await api.get(f"{PODS}?labelSelector=a>{huge}", expect=400)
        await api.post("/api/v1/nodes", {"metadata": {"name": "n"}, "status": {"capacity": {"cpu": huge}}}, expect=400)


async def test_an_object_can_be_sent_as_yaml(world: FakeWorld) -> None:
    async with api_server(world) as api:
        await api.request("POST", "/api/v1/namespaces", b"metadata: {name: a}", content_type="application/yaml")
        await api.get("/api/v1/namespaces/a")
