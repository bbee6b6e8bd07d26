"""Clients of the API and of etcd members. Each has one connection and one outstanding request at most.

After a failed request a client connects again, which is how it gets away from a dead server behind a load balancer. It
never retries a request: the next attempt is a new operation. `kept` has the clients that behave as client-go does.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from itertools import count
from typing import Any

import msgspec
import trio

from ha.cluster.workloads import configmaps, store_calls
from ha.history import Operation, OperationType
from ha.history.store import StoreCall, StoreRequest
from ha.http import Client as HttpClient
from ha.http import ConnectError, HttpError, Response
from ha.workload import Context
from ha.workload.pacing import Backoff
from ha.workload.recorder import Reply
from ha.world import Address, Random

_HEADERS: Mapping[str, str] = {"content-type": "application/json", "accept": "application/json"}


def unanswered(error: HttpError) -> Reply:
    """Return the result of a request without a response."""
    text = f"{type(error).__name__}: {error}"
    return Reply(outcome="fail" if error.definite else "info", error=text, served=False)


class Connection:
    """A client's connection to `server`. `number` identifies the client in the history.

    `max_idle` 0: each request opens a connection.
    """

    def __init__(self, context: Context, number: int, server: Address, *, max_idle: int = 1) -> None:
        self.workload = context.name
        self.number = number
        self.connection: int | msgspec.UnsetType = msgspec.UNSET
        """See `Operation.connection`."""
        self.random = Random(context.host.random.getrandbits(64))
        self._recorder = context.recorder
        self._backoff = Backoff(self.random)
        self._host = context.host
        self._server = server
        self._timeout_s = context.timeout_s
        self._max_idle = max_idle
        self._http = self._new_http_client()
        self._has_connected = False
        self._values = count()
        self._unused_value: str | None = None
        self._served = True
        self._unserved_since_s = 0.0
        self.late_s = 0.0
        """How long ago the next operation was due."""

    def unserved_for_s(self) -> float:
        """Return for how long all requests of this client have failed."""
        return 0.0 if self._served else self._recorder.now_s() - self._unserved_since_s

    def new_value(self) -> str:
        """Return a value that no other operation writes."""
        self._unused_value = f"{self.workload}-{self.number}-{next(self._values)}"
        return self._unused_value

    async def back_off(self, until: trio.Event | None = None) -> None:
        """Pause if the last request was not served, but not after `until` is set."""
        if self._served:
            self._backoff.reset()
        else:
            await self._backoff.pause(until)

    async def pause(self) -> None:
        """Pause, whether or not the last request was served."""
        await self._backoff.pause()

    async def connect(self) -> None:
        """Open the connection ahead of the first request of the load. Later calls do nothing."""
        if self._has_connected:
            return
        self._has_connected = True
        with suppress(ConnectError):  # that request dials again, and records the error
            await self._http.connect(timeout_s=self._timeout_s)

    async def disconnect(self) -> None:
        """Close the connection. The next request opens a new one."""
        old, self._http = self._http, self._new_http_client()
        await old.aclose()

    async def _send(self, method: str, target: str, body: bytes, interpret: Callable[[Response], Reply]) -> Reply:
        try:
            response = await self._exchange(method, target, body, _HEADERS)
        except HttpError as error:
            return unanswered(error)
        return interpret(response)

    async def _exchange(self, method: str, target: str, body: bytes, headers: Mapping[str, str]) -> Response:
        return await self._http.request(method, target, body=body, headers=headers, timeout_s=self._timeout_s)

    def _begin(self, type_: OperationType, key: str, **fields: Any) -> Operation:  # noqa: ANN401  (see Recorder.begin)
        late_s, self.late_s = self.late_s, 0.0
        return self._recorder.begin(
            self.workload, self.number, type_, key, late_s=late_s, connection=self.connection, **fields
        )

    async def _complete(self, begun: Operation, reply: Reply) -> Operation:
        """Record the reply. Disconnect if the request was not served."""
        if self._served:
            self._unserved_since_s = begun.invoked_s
        operation = self._recorder.complete(begun, reply)
        await self._finish(reply)
        return operation

    async def _finish(self, reply: Reply) -> None:
        self._served = reply.served
        if not reply.served:
            await self.disconnect()

    def _new_http_client(self) -> HttpClient:
        return HttpClient(self._host.net, self._server, headers={"user-agent": "ha-workload"}, max_idle=self._max_idle)


class ApiClient(Connection):
    """A client of the API. Its operations read and write ConfigMaps."""

    async def invoke(
        self, type_: OperationType, key: str, *, value: str | None = None, expected: int | None = None
    ) -> Operation:
        """Perform one operation and record it."""
        if value is not None:
            assert value == self._unused_value, "the checkers need unique values: write each new_value() once"
            self._unused_value = None
        request = configmaps.call(type_, self.workload, key, value=value, expected=expected)
        begun = self._begin(type_, key, value=value, expected=expected)
        return await self._complete(begun, await self._request(type_, request))

    async def read_by_list(self, key: str) -> Operation:
        """Read a key with a consistent list, and record it as a read."""
        request = configmaps.list_call(key)
        begun = self._begin("read", key)
        reply = await self._send(request.method, request.target, request.body, configmaps.interpret_list)
        return await self._complete(begun, reply)

    async def ensure_namespace(self) -> str | None:
        """Create the namespace of all workloads unless it exists. Returns an error, or None."""
        reply = await self._request("create", configmaps.namespace_call())
        await self._finish(reply)
        exists = reply.outcome == "ok" or (reply.error or "").startswith("409")
        return None if exists else f"namespace: {reply.error}"

    async def _request(self, type_: OperationType, request: configmaps.Call) -> Reply:
        return await self._send(request.method, request.target, request.body, partial(configmaps.interpret, type_))


class StoreClient(Connection):
    """A client of one etcd member. It stays with that member, so deposed and isolated leaders get requests as well.

    It moves to another one when its member leaves `members`, because it was lost or removed.
    """

    def __init__(
        self, context: Context, number: int, member: str, server: Address, members: Mapping[str, Address] | None = None
    ) -> None:
        super().__init__(context, number, server)
        self.member = member
        self._members = {member: server} if members is None else members

    async def invoke(self, request: StoreRequest) -> Operation:
        """Perform one operation and record it."""
        if self.member not in self._members:
            self.member, self._server = list(self._members.items())[self.number % len(self._members)]
            await self.disconnect()
        key, type_ = store_calls.key_of(request), store_calls.type_of(request)
        call = StoreCall(member=self.member, request=request)
        begun = self._begin(type_, key, store=call)
        interpret = partial(store_calls.interpret, request)
        reply = await self._send("POST", store_calls.path(request), store_calls.body(request), interpret)
        return await self._complete(begun, reply)
