"""Rules for every component: it hides no exception, and it does not repeat a request without a pause."""

from __future__ import annotations

from collections import Counter
from collections.abc import Awaitable, Callable, Mapping

import trio

from ha.model.kube.client import KubeClient
from ha.model.kube.kinds import Object
from ha.selftest.monitors.base import Call, Monitor, Patch, T, around
from ha.selftest.monitors.ledger import Ledger
from ha.system import Findings
from ha.world.sim import current_node
from ha.world.sim.host import SimHost

_TRACEBACK = "Traceback (most recent call last)"
_REPEATS_MAX = 100
"""Within one second. Retries with the shortest back-off stay far below."""


def logged_exceptions(fields: Mapping[str, object]) -> list[str]:
    """Return the last line of each traceback in the fields of a log line.

    Servers log an unexpected exception and continue, so a client sees only a failed request.
    """
    return [text.strip().splitlines()[-1] for text in map(str, fields.values()) if _TRACEBACK in text]


class ConductMonitor(Monitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._second = 0
        self._requests: Counter[tuple[KubeClient, str, str, str]] = Counter()

    def patches(self) -> list[Patch]:
        return [around(SimHost, "log", self._check_log), around(KubeClient, "_call", self._check_pace)]

    def _check_log(self, call: Callable[[], None], host: SimHost, message: str, /, **fields: object) -> None:
        for error in logged_exceptions(fields) if host.is_attached else ():
            self._report(f"{message} on {host.node}: {error}")
        call()

    def _check_pace(
        self, call: Call[T], client: KubeClient, method: str, path: str, body: Object | None = None, **_: object
    ) -> Awaitable[T]:
        if (second := int(trio.current_time())) != self._second:
            self._second = second
            self._requests.clear()
        key = client, method, path, (body or {}).get("metadata", {}).get("name", "")
        self._requests[key] += 1
        if self._requests[key] > _REPEATS_MAX and (node := current_node()) is not None:
            self._report(f"{node} sends {method} {path} more than {_REPEATS_MAX} times per second")
        return call()
