"""Health endpoints: whether the process is alive, and whether it can serve reads and writes.

A background probe reads the store's revision periodically, so a health check causes no request. The store counts as
serving if a linearizable request, of the probe or of a client, succeeded within the last `window_s`. A probe has the
same timeout, so a request that hangs on a dead connection does not hide that the store has recovered.

``/livez`` succeeds whenever the server responds. ``/readyz`` requires the store and the cache, so reads and writes
work. ``/readyz?exclude=etcd`` does not require the store: then cached reads (``resourceVersion=0``) work. So a load
balancer can distinguish a server that cannot write from one that cannot read either. The older ``/healthz`` has
the checks of ``/readyz``.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

import trio

from ha.controlplane.apiserver.cache import WatchCache
from ha.controlplane.apiserver.store import Store
from ha.http import Response
from ha.kube.errors import ApiError

_RETRY_S = 0.1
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

    def respond(self, path: str, query: Mapping[str, str]) -> Response:
        """Respond to ``/livez``, ``/readyz`` and ``/healthz``, or to a single check such as ``/readyz/etcd``."""
        endpoint, _, single = path.strip("/").partition("/")
        checks = self._readiness() if endpoint in ("readyz", "healthz") else {"ping": True}
        if single:
            if single not in checks:
                return Response(404, b"404 page not found\n", _TEXT, _HEADERS)
            checks = {single: checks[single]}
        excluded = query.get("exclude", "")
        passed = all(ok for name, ok in checks.items() if name != excluded)
        if passed and "verbose" not in query:
            return Response(200, b"ok", _TEXT, _HEADERS)
        lines = [_line(name, ok=ok, excluded=name == excluded) for name, ok in checks.items()]
        lines.append(f"{endpoint} check {'passed' if passed else 'failed'}")
        body = "\n".join(lines) + "\n"
        return Response(200 if passed else 500, body.encode(), _TEXT, _HEADERS)

    def _readiness(self) -> dict[str, bool]:
        return {
            "ping": True,
            "etcd": self.store_serves,
            "informer-sync": self._cache.synced,
            "poststarthook/start-system-namespaces-controller": self.bootstrapped,
        }


def _line(name: str, *, ok: bool, excluded: bool) -> str:
    if excluded:
        return f"[+]{name} excluded: ok"
    return f"[+]{name} ok" if ok else f"[-]{name} failed: reason withheld"
