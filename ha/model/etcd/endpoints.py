"""The members that a client knows, in the order in which to try them, with their recent successes and failures.

`ha.model.etcd.client` explains the rules. One `Endpoints` per client. It starts no tasks.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from math import inf
from typing import NoReturn

import trio

from ha.http import Client, HttpError, Response
from ha.world import Address, Dialler, Stream

_IDLE_MAX = 64
_SLOW_TIMEOUTS = 3
"""How long a member counts as slow after an attempt timed out, as a multiple of the request timeout."""


class UnresponsiveError(Exception):
    """The member stopped responding during a request. The outcome is unknown."""


class Endpoint:
    """One member: its connections, and when it last responded or failed (trio's clock)."""

    def __init__(self, net: Dialler, address: Address, *, patience_s: Callable[[], float]) -> None:
        self.address = address
        self.http = Client(self, address, max_idle=_IDLE_MAX)
        self.responded_s = -inf
        self.failed_s = -inf
        self.timed_out_s = -inf
        self._net = net
        self._patience_s = patience_s
        self._waiting: dict[trio.CancelScope, float] = {}

    @property
    def responded_recently(self) -> bool:
        """Whether the member responded so recently that it may receive a write."""
        return self.responded_s > self.failed_s and self.responded_s + self._patience_s() > trio.current_time()

    def record_response(self) -> None:
        self.responded_s = trio.current_time()

    def record_failure(self) -> None:
        """The member refused the connection, or cannot serve requests."""
        self.failed_s = trio.current_time()

    def record_timeout(self) -> None:
        self.timed_out_s = trio.current_time()

    def record_unresponsive(self) -> None:
        """The member does not respond. Requests that wait for it now get no more time than one attempt."""
        self.record_failure()
        for scope, since_s in self._waiting.items():
            scope.deadline = min(scope.deadline, since_s + self._patience_s())

    @property
    def is_slow(self) -> bool:
        """Whether a request has waited longer than one attempt takes."""
        since_s = min(self._waiting.values(), default=inf)
        return since_s + self._patience_s() <= trio.current_time()

    async def dial(self, address: Address) -> Stream:
        """Connect for `self.http` within the timeout of an attempt. If this fails, the request had no effect."""
        timeout_s = self._patience_s()
        with trio.move_on_after(timeout_s):
            try:
                return await self._net.dial(address)
            except trio.Cancelled:
                self.record_timeout()
                raise
        raise TimeoutError(f"no connection within {timeout_s:g} s")

    async def request(self, method: str, path: str, body: bytes, *, timeout_s: float) -> Response:
        """Send a request. Raises HttpError, and UnresponsiveError once another request found the member dead."""
        scope = trio.CancelScope()
        self._waiting[scope] = trio.current_time()
        try:
            with scope:
                response = await self.http.request(method, path, body=body, timeout_s=timeout_s)
                self.record_response()
                return response
        finally:
            del self._waiting[scope]
        raise UnresponsiveError(f"{self.address} stopped responding")

    async def close_idle(self) -> None:
        """Use new sockets for later requests."""
        old, self.http = self.http, Client(self, self.address, max_idle=_IDLE_MAX)
        await old.aclose()

    async def is_alive(self) -> bool:
        """Probe the member with a cheap request, for half the time of an attempt."""
        try:
            await self.request("GET", "/version", b"", timeout_s=self._patience_s() / 2)
        except (HttpError, UnresponsiveError):
            self.record_unresponsive()
            return False
        return True


class Endpoints:
    """The members of a cluster. `timeout_s` limits the total time of all attempts of a request."""

    def __init__(self, net: Dialler, addresses: Sequence[Address], *, timeout_s: float) -> None:
        if not addresses:
            raise ValueError("no endpoints")
        self._timeout_s = timeout_s
        self._all = [Endpoint(net, address, patience_s=lambda: self.attempt_s) for address in addresses]

    @property
    def attempt_s(self) -> float:
        """The timeout of one attempt with one member."""
        since_s = trio.current_time() - _SLOW_TIMEOUTS * self._timeout_s
        if len(self._all) == 1 or all(endpoint.timed_out_s > since_s for endpoint in self._all):
            return self._timeout_s
        return self._timeout_s / (len(self._all) + 1)

    def __len__(self) -> int:
        return len(self._all)

    def by_preference(self) -> list[Endpoint]:
        """Return the members, the last working one first and the last failed one at the end."""
        return sorted(self._all, key=_rank)

    def find(self, address: Address) -> Endpoint:
        """Return the member at an address. Raises LookupError."""
        for endpoint in self._all:
            if endpoint.address == address:
                return endpoint
        raise LookupError(f"{address} is not an endpoint of this client")

    async def probe_slow_members(self) -> NoReturn:
        """Probe members that keep requests waiting, forever. A single member is not probed: there is no alternative."""
        while True:
            await trio.sleep(self.attempt_s / 2)
            for endpoint in self._all:
                if len(self._all) > 1 and endpoint.is_slow:
                    await endpoint.is_alive()

    async def aclose(self) -> None:
        for endpoint in self._all:
            await endpoint.http.aclose()


def _rank(endpoint: Endpoint) -> tuple[float, float]:
    """Working members by their latest response; then failed ones, the earliest failure first."""
    if endpoint.failed_s >= endpoint.responded_s and endpoint.failed_s > -inf:
        return endpoint.failed_s, 0.0
    return -inf, -endpoint.responded_s
