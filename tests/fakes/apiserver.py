"""An API server on a store in memory, and a client for it."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator, AsyncIterator
from contextlib import aclosing, asynccontextmanager
from functools import partial
from typing import Any

import orjson
import trio

from ha.http import Client, Response
from ha.model.controlplane import apiserver
from ha.model.etcd.machine import EtcdMachine
from ha.selftest.rigs.store import FakeEtcd
from ha.world import Address, with_tls
from tests.fakes.world import FakeWorld

CONFIGMAPS = "/api/v1/namespaces/default/configmaps"
PODS = "/api/v1/namespaces/default/pods"
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
MERGE = "application/merge-patch+json"
JSON_PATCH = "application/json-patch+json"
STRATEGIC_MERGE = "application/strategic-merge-patch+json"
DENIAL = re.compile(r"forbidden: (?:[Uu]ser|node|can only) .{,150}")
"""Finds in a log that access control has rejected a request."""


class Api:
    """A client of one API server. `etcd` is the server's store."""

    def __init__(self, client: Client, etcd: FakeEtcd) -> None:
        self.client = client
        self.etcd = etcd
        self._headers: dict[str, str] = {}

    def with_headers(self, headers: dict[str, str]) -> Api:
        """Return a client that adds headers to its requests."""
        other = Api(self.client, self.etcd)
        other._headers = self._headers | headers
        return other

    async def request(
        self,
        method: str,
        path: str,
        body: object = None,
        *,
        accept: str = "application/json",
        content_type: str = "application/json",
    ) -> Response:
        data = body if isinstance(body, bytes) else b"" if body is None else orjson.dumps(body)
        headers = self._headers | {"accept": accept} | ({"content-type": content_type} if data else {})
        return await self.client.request(method, path, body=data, headers=headers, timeout_s=60)

    async def request_json(
        self, method: str, path: str, body: object = None, *, expect: int = 200, **options: str
    ) -> Any:
        response = await self.request(method, path, body, **options)
        assert response.status == expect, response
        return orjson.loads(response.body)

    async def get(self, path: str, *, expect: int = 200) -> Any:
        return await self.request_json("GET", path, expect=expect)

    async def post(self, path: str, body: object, *, expect: int = 201) -> Any:
        return await self.request_json("POST", path, body, expect=expect)

    async def put(self, path: str, body: object, *, expect: int = 200) -> Any:
        return await self.request_json("PUT", path, body, expect=expect)

    async def patch(self, path: str, body: object, *, content_type: str = MERGE, expect: int = 200) -> Any:
        return await self.request_json("PATCH", path, body, content_type=content_type, expect=expect)

    async def delete(self, path: str, body: object = None, *, expect: int = 200) -> Any:
        return await self.request_json("DELETE", path, body, expect=expect)

    async def ready(self) -> None:
        """Wait until ``/readyz`` succeeds."""
        while (await self.request("GET", "/readyz")).status != 200:
            await trio.sleep(0.05)

    @asynccontextmanager
    async def watch(self, path: str, *, accept: str = "application/json") -> AsyncIterator[AsyncIterator[Any]]:
        """Yield the decoded events of a watch."""
        headers = {"accept": accept}
        async with self.client.stream("GET", path, headers=headers, connect_timeout_s=30) as response:
            assert response.status == 200, await response.read()
            async with aclosing(_lines(response)) as events:
                yield events


async def _lines(chunks: AsyncIterator[bytes]) -> AsyncGenerator[Any, None]:
    buffer = b""
    async for chunk in chunks:
        *lines, buffer = (buffer + chunk).split(b"\n")
        for line in lines:
            yield orjson.loads(line)
    assert not buffer, "an incomplete event"


@asynccontextmanager
async def api_server(
    world: FakeWorld,
    *,
    machine: EtcdMachine | None = None,
    node: str = "cp-1",
    unavailable: bool = False,
    **config: Any,
) -> AsyncIterator[Api]:
    """Run an API server on a fake store until it is ready. Several servers may share one `machine`."""
    etcd = FakeEtcd(machine, timeout_s=config.get("store_request_timeout_s", 5.0))
    etcd.unavailable = unavailable
    settings = apiserver.Config(name="kube-apiserver", etcd=["10.0.0.9:2379"], **config)
    host = world.host(node, "kube-apiserver")
    async with trio.open_nursery() as nursery:
        await nursery.start(partial(apiserver.run, host, settings, etcd))
        net = with_tls(world.host("client").net, settings.tls and settings.tls.anonymous())
        client = Client(net, Address(host.address, settings.port))
        api = Api(client, etcd)
        if not unavailable:
            await api.ready()
        yield api
        await client.aclose()
        nursery.cancel_scope.cancel()


def configmap(name: str, **data: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data}


def pod(name: str, **spec: Any) -> dict[str, Any]:
    containers = [{"name": "c", "image": "registry.example/web:1"}]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": "web"}},
        "spec": {"containers": containers, **spec},
    }


def deployment(name: str, **spec: Any) -> dict[str, Any]:
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "web", "image": "registry.example/web:1"}]},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": template, **spec},
    }
