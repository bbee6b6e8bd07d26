"""Requests with the options that other workloads omit: pages, selectors, old revisions, sorting and preconditions.

The workload records no operations and ignores errors. Only the monitors of a simulation check the responses. It uses
the API if the cluster has one, and etcd otherwise, through the same clients as the components. As the only workload on
etcd alone, it also writes (`RareRequests`).
"""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from functools import partial
from typing import get_args

import trio
from msgspec.structs import replace

from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.rare_requests import RareRequests
from ha.concurrency import background
from ha.history import Operation
from ha.http import Client, HttpError
from ha.model.etcd.api import DeleteRangeRequest, RangeRequest, SortOrder, SortTarget
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import EtcdError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import CONFIG_MAP, Object
from ha.model.kube.meta import labels_of
from ha.workload import Driver
from ha.workload.pacing import Arrivals

_NAMESPACE = "default"
_OBJECTS = 5
_WATCH_S = 0.15
_BOUNDS = ("revision", "min_mod_revision", "max_mod_revision", "min_create_revision", "max_create_revision")


class Query(Driver):
    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        net, timeout_s = context.host.net, context.timeout_s
        store = self._store = EtcdClient(net, list(context.members.values()), timeout_s=timeout_s)
        self._api = context.kube_client() if context.server else None
        self._members = [Client(net, address) for address in context.members.values()]
        self._queries: _ApiQueries | _StoreQueries | RareRequests
        if self._api:
            self._queries = _ApiQueries(context, self._api, store)
        elif len(context.workloads) > 1:
            self._queries = _StoreQueries(context, store)
        else:
            self._queries = RareRequests(context.host.random, self._members, timeout_s)

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        async def send() -> None:
            while await arrivals.wait(until):
                with suppress(ApiError, EtcdError, HttpError):
                    await self._queries.send()

        async with background(*[send] * self._context.spec.clients):
            await until.wait()

    async def read_back(self) -> Sequence[Operation]:
        await self._store.aclose()
        for member in self._members:
            await member.aclose()
        if self._api:
            await self._api.aclose()
        return []


class _StoreQueries:
    """Reads the keys of other workloads. It changes no key, because their checkers must know every revision."""

    def __init__(self, context: ClusterContext, client: EtcdClient) -> None:
        self._client = client
        self._context = context
        self._revision = 1

    async def send(self) -> None:
        random = self._context.host.random
        await random.choices([self._read, self._delete_nothing, self._renew_late], [2, 2, 1])[0]()

    async def _delete_nothing(self) -> None:
        missing = f"{self._context.name}/{self._context.host.random.getrandbits(64):x}"
        await self._client.txn([], [DeleteRangeRequest(missing.encode())])

    async def _renew_late(self) -> None:
        """Renew a lease without keys at about the moment when it expires."""
        begun_s = trio.current_time()
        lease = await self._client.lease_grant(1)
        await trio.sleep(max(0.0, lease.ttl - (trio.current_time() - begun_s) * self._context.host.random.random()))
        await self._client.lease_keepalive(lease.id)

    async def _read(self) -> None:
        random = self._context.host.random
        request = RangeRequest(
            b"\0",
            b"\0",
            limit=random.randrange(5),
            sort_order=random.choice(get_args(SortOrder)),
            sort_target=random.choice(get_args(SortTarget)),
            keys_only=random.random() < 0.2,
            count_only=random.random() < 0.2,
        )
        bounds = {name: max(1, self._revision - random.randrange(8)) for name in _BOUNDS if random.random() < 0.2}
        self._revision = (await self._client.read(replace(request, **bounds))).revision


class _ApiQueries:
    """Creates, relabels and deletes a few ConfigMaps, and reads them with gets, lists, watches and an informer."""

    def __init__(self, context: ClusterContext, client: KubeClient, store: EtcdClient) -> None:
        self._host, self._client, self._store = context.host, client, store
        self._names = [f"{context.name}-{number}" for number in range(_OBJECTS)]
        self._idle_informers = [Informer(client, CONFIG_MAP, host=context.host, namespace=_NAMESPACE)]
        """Empty while a client runs the informer."""
        self._written: dict[str, deque[Object]] = {name: deque(maxlen=2) for name in self._names}
        self._versions = deque(["0"], maxlen=3)

    async def send(self) -> None:
        for name in [name for name in self._names if not self._written[name]]:
            await self._relabel(name)
        await self._host.random.choices(
            [self._get, self._list, self._watch, self._run_informer, self._compact], [2, 3, 3, 3, 1]
        )[0]()

    async def _write(self) -> None:
        """Change or delete an object, sometimes with outdated preconditions."""
        random = self._host.random
        name = random.choice(self._names)
        metadata, draw = random.choice(self._written[name])["metadata"], random.random()
        with suppress(ApiError):
            if draw < 0.5 and random.random() < 0.5:
                await self._relabel(name)  # the next request may overtake this change on its way to the watch cache
            if draw < 0.3:
                await self._client.delete(CONFIG_MAP, name, _NAMESPACE, uid=metadata["uid"])
            elif draw < 0.5:
                await self._client.update(CONFIG_MAP, {"metadata": metadata})
            else:
                await self._relabel(name)

    async def _relabel(self, name: str) -> None:
        """Flip the ``side`` label of an object. Create the object if it is missing."""
        written = self._written[name]
        is_left = labels_of(written[-1])["side"] == "left" if written else self._host.random.random() < 0.5
        body = {"metadata": {"name": name, "labels": {"side": "right" if is_left else "left"}}}
        try:
            written.append(await self._client.patch(CONFIG_MAP, name, _NAMESPACE, body))
        except ApiError as error:
            if error.reason != "NotFound":
                raise
            written.append(await self._client.create(CONFIG_MAP, body, _NAMESPACE))
        self._versions.append(written[-1]["metadata"]["resourceVersion"])

    async def _compact(self) -> None:
        """Compact the store, which forces lagging API servers and their clients to list again."""
        await self._store.compact(int(self._versions[0]))

    async def _get(self) -> None:
        name = self._host.random.choice(self._names)
        await self._client.get(CONFIG_MAP, name, _NAMESPACE, resource_version=self._version())

    async def _list(self) -> None:
        """List in pages, with a write after the first one."""
        pages = partial(
            self._client.list,
            CONFIG_MAP,
            _NAMESPACE,
            label_selector=self._selector(),
            limit=self._host.random.randrange(4),
        )
        page = await pages(resource_version=self._version())
        await self._write()
        while page.continue_:
            page = await pages(continue_=page.continue_)

    async def _watch(self) -> None:
        version = self._host.random.choice(self._versions)
        await self._write()
        with trio.move_on_after(_WATCH_S):
            async with self._client.watch(
                CONFIG_MAP, _NAMESPACE, resource_version=version, label_selector=self._selector(), timeout_s=_WATCH_S
            ) as events:
                async for _ in events:
                    pass

    async def _run_informer(self) -> None:
        """Run the informer for a moment. It has missed changes, so it resumes its watch or lists again."""
        await self._write()
        if self._idle_informers:
            informer = self._idle_informers.pop()
            with trio.move_on_after(_WATCH_S):
                await informer.run()
            self._idle_informers.append(informer)

    def _version(self) -> str:
        return self._host.random.choice(["", "", "0", self._versions[0], self._versions[-1]])

    def _selector(self) -> str:
        return self._host.random.choice(["", "side=left", "side=right"])
