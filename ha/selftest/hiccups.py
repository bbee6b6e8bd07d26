"""Delays watch events and store reads, and loses writes or their responses, inside a simulation.

Faults hit a whole link or process, so they rarely delay a cache while requests still succeed. But most code for stale
caches and unknown outcomes runs only then. Every hiccup is legal: a slow or broken connection has the same effect.

Writes of Leases are never lost, so that a hiccup alone never causes a takeover. Controllers wait only briefly for a
Pod whose creation was lost, so that a hiccup alone never exceeds a time limit.
"""
# ruff: noqa: ANN401  (the wrappers pass all arguments on)

from __future__ import annotations

from base64 import b64encode
from collections.abc import Awaitable, Callable
from contextlib import AbstractContextManager
from functools import cache, partial
from math import inf
from typing import Any

import trio

from ha.http import ConnectionLost, RequestTimeout
from ha.model.controlplane.apiserver.reading import Reader
from ha.model.controlplane.controller_manager import pod_owner
from ha.model.etcd.client_watch import WatchReader
from ha.model.etcd.endpoints import Endpoint, UnresponsiveError
from ha.model.kube.client import KubeClient, Watch
from ha.world import Random
from ha.world.sim import current_node
from ha.world.sim.escape import patched

_DELAYED_SHARE = 0.2
_DELAY_MAX_S = 0.1
_CACHE_WAIT_S = 0.02
"""How long a list waits for the watch cache. Some delays are longer."""
_LOST_SHARE = 0.04
"""The share of lost writes. One third lose the request, the others the response."""
_EXPECTATION_S = 1.0
"""How long a controller waits for a Pod whose creation may have been lost."""
_LEASES = b64encode(b"/registry/lease")


def hiccups(open_stream: Callable[[], Random]) -> AbstractContextManager[None]:
    """`open_stream` returns a random stream of the world. It is called once, at the first use."""
    random = cache(open_stream)
    init_reader, request_store, request_api = Reader.__init__, Endpoint.request, KubeClient._call  # noqa: SLF001

    async def delay() -> None:
        if current_node() is not None and random().random() < _DELAYED_SHARE:
            await trio.sleep(_DELAY_MAX_S * random().random() ** 3)

    def delayed(receive: Callable[[Any], Awaitable[object]]) -> Callable[[Any], Awaitable[object]]:
        async def receive_late(watch: Any) -> object:
            event = await receive(watch)
            await delay()
            return event

        return receive_late

    async def call_store(self: Endpoint, method: str, path: str, body: bytes, **options: Any) -> object:
        send = partial(request_store, self, method, path, body, **options)
        if path == "/v3/kv/txn" and _LEASES not in body:
            is_probed = options["timeout_s"] < inf  # the client of upstream never declares a member dead
            return await _lose(random(), send, [ConnectionLost, RequestTimeout, *[UnresponsiveError] * is_probed])
        response = await send()
        if path == "/v3/kv/range":
            await delay()
        return response

    async def call_api(self: KubeClient, method: str, path: str, *arguments: Any, **options: Any) -> object:
        send = partial(request_api, self, method, path, *arguments, **options)
        is_safe = method == "GET" or "/leases" in path or not current_node() or not self._may_write()
        return await (send() if is_safe else _lose(random(), send, [ConnectionLost]))

    return patched(
        [
            (Watch, "__anext__", delayed(Watch.__anext__)),
            (WatchReader, "__anext__", delayed(WatchReader.__anext__)),
            (Reader, "__init__", lambda *arguments, **_: init_reader(*arguments, wait_s=_CACHE_WAIT_S)),
            (pod_owner, "_EXPECTATION_TIMEOUT_S", _EXPECTATION_S),
            (Endpoint, "request", call_store),
            (KubeClient, "_call", call_api),
        ]
    )


async def _lose(random: Random, send: Callable[[], Awaitable[object]], errors: list[type[Exception]]) -> object:
    draw = random.random()
    response = None if draw < _LOST_SHARE / 3 else await send()
    if draw < _LOST_SHARE:
        raise random.choice(errors)("the request or its response was lost")
    return response
