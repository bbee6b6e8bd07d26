"""Health endpoints: whether the process is alive, and whether it can serve reads and writes.

`UpstreamHealth` has upstream's checks. ``/livez`` and ``/healthz`` include ``etcd``, and ``/readyz`` also
``etcd-readiness``. Each of the two reads a key through a separate client, at most once in half its timeout. Other
callers get the result of the latest *started* read that has ended. So with one bad member of three, the next read
succeeds before the bad one times out. Only the caller that started the bad read sees a failure, and a load balancer
rarely sees three in a row.

`Health` is the hardened variant. A background probe reads the store's revision periodically, so a health check causes
no request. The store counts as serving if a linearizable request, of the probe or of a client, succeeded within the
last `window_s`. A probe has the same timeout, so a request that hangs on a dead connection does not hide that the store
has recovered.

Its ``/livez`` succeeds whenever the server responds. ``/readyz`` requires the store and the cache, so reads and writes
work. ``/readyz?exclude=etcd`` does not require the store: then cached reads (``resourceVersion=0``) work. So a load
balancer can distinguish a server that cannot write from one that cannot read either. The older ``/healthz`` has
the checks of ``/readyz``.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from contextlib import suppress
from math import inf
from urllib.parse import parse_qs

import trio

from ha.http import Request, Response
from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.store import Store
from ha.model.kube.errors import ApiError

_RETRY_S = 0.1
_CHECK_TIMEOUT_S = 2.0
"""``--etcd-healthcheck-timeout`` and ``--etcd-readycheck-timeout``."""
_CHECK_TIMEOUT_MIN_S = 0.5
"""For fast timings. With a shorter timeout, a busy machine would look like a dead store."""
_BOOTSTRAP = "poststarthook/start-system-namespaces-controller"
_TEXT = "text/plain; charset=utf-8"
_HEADERS = {"Cache-Control": "no-cache, private", "X-Content-Type-Options": "nosniff"}


class Health:
    def __init__(self, store: Store, cache: WatchCache, *, period_s: float, window_s: float) -> None:
        self._store = store
        self._cache = cache
        self._period_s = period_s
        self._window_s = window_s
        self.bootstrapped = False
        """Whether the system namespaces exist."""
        self.is_shutting_down = False

    async def run(self) -> None:
        """Probe the store until cancelled."""
        while True:
            served = False
            with trio.move_on_after(self._window_s), suppress(ApiError):  # the store records its failures
                await self._store.revision()
                served = True
            await trio.sleep(self._period_s if served else min(_RETRY_S, self._period_s))

    @property
    def store_serves(self) -> bool:
        return trio.current_time() - self._store.served_at_s <= self._window_s

    async def handle(self, request: Request) -> Response:
        return self.respond(request.path, request.query)

    def respond(self, path: str, query: Mapping[str, str]) -> Response:
        """Respond to ``/livez``, ``/readyz`` and ``/healthz``, or to a single check such as ``/readyz/etcd``."""
        endpoint, _, single = path.strip("/").partition("/")
        checks = self._readiness() if endpoint in ("readyz", "healthz") else {"ping": True}
        return _response(endpoint, single, checks, [query.get("exclude", "")], is_verbose="verbose" in query)

    def _readiness(self) -> dict[str, bool]:
        return {
            "ping": True,
            "etcd": self.store_serves,
            "informer-sync": self._cache.synced,
            _BOOTSTRAP: self.bootstrapped,
            **({"shutdown": False} if self.is_shutting_down else {}),
        }


class _StoreCheck:
    """A rate-limited read of the store (k8s.io/apiserver, ``newETCD3Check``)."""

    def __init__(self, store: Store, name: str, *, time_scale: float) -> None:
        self._store = store
        self._key = f"/health/{name}"  # the client has separate connections for each prefix
        self._timeout_s = max(_CHECK_TIMEOUT_S * time_scale, _CHECK_TIMEOUT_MIN_S)
        self._period_s = _CHECK_TIMEOUT_S * time_scale / 2
        self._started_s = -inf
        self._latest = -inf, False  # when a read started, and its result

    async def passes(self, nursery: trio.Nursery) -> bool:
        """The read runs in `nursery`, because it continues after the caller has disconnected."""
        if trio.current_time() < self._started_s + self._period_s:
            return self._latest[1]
        self._started_s = trio.current_time()
        results, result = trio.open_memory_channel[bool](1)
        nursery.start_soon(self._read, self._started_s, results)
        return await result.receive()

    async def _read(self, started_s: float, results: trio.MemorySendChannel[bool]) -> None:
        passed = False
        with trio.move_on_after(self._timeout_s), suppress(ApiError):  # the store records its failures
            await self._store.get(self._key)
            passed = True
        self._latest = max(self._latest, (started_s, passed))
        results.send_nowait(passed)


class UpstreamHealth(Health):
    """Its background probe only serves `store_serves`."""

    def __init__(self, store: Store, cache: WatchCache, *, period_s: float, window_s: float, time_scale: float) -> None:
        super().__init__(store, cache, period_s=period_s, window_s=window_s)
        self._checks = {name: _StoreCheck(store, name, time_scale=time_scale) for name in ("etcd", "etcd-readiness")}
        self._nursery: trio.Nursery | None = None

    async def run(self) -> None:
        async with trio.open_nursery() as self._nursery:
            await super().run()

    async def handle(self, request: Request) -> Response:
        endpoint, _, single = request.path.strip("/").partition("/")
        excluded = parse_qs(request.target.partition("?")[2]).get("exclude", [])
        checks = {"ping": True, "etcd": False, _BOOTSTRAP: self.bootstrapped}
        if endpoint == "readyz":
            checks |= {"etcd-readiness": False, **self._readiness()}
        for name, check in self._checks.items():
            if name in checks and name not in excluded and single in ("", name):
                checks[name] = self._nursery is not None and await check.passes(self._nursery)
        return _response(endpoint, single, checks, excluded, is_verbose="verbose" in request.query)


def _response(
    endpoint: str, single: str, checks: Mapping[str, bool], excluded: Collection[str], *, is_verbose: bool
) -> Response:
    if single:
        if single not in checks:
            return Response(404, b"404 page not found\n", _TEXT, _HEADERS)
        checks = {single: checks[single]}
    passed = all(ok for name, ok in checks.items() if name not in excluded)
    if passed and not is_verbose:
        return Response(200, b"ok", _TEXT, _HEADERS)
    lines = [_line(name, ok=ok, excluded=name in excluded) for name, ok in checks.items()]
    lines.append(f"{endpoint} check {'passed' if passed else 'failed'}")
    body = "\n".join(lines) + "\n"
    return Response(200 if passed else 500, body.encode(), _TEXT, _HEADERS)


def _line(name: str, *, ok: bool, excluded: bool) -> str:
    if excluded:
        return f"[+]{name} excluded: ok"
    return f"[+]{name} ok" if ok else f"[-]{name} failed: reason withheld"
