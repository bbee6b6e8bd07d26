"""One watch of a client: opens it on one member, decodes its lines, and detects a dead member."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from contextlib import AsyncExitStack
from math import inf

import msgspec
import trio

from ha.http import HttpError, RequestTimeout, StreamedResponse
from ha.model.etcd.api import WatchBatch, WatchCreateRequest
from ha.model.etcd.endpoints import Endpoint
from ha.model.etcd.errors import (
    COMPACTED,
    INVALID_ARGUMENT,
    UNAVAILABLE,
    CompactedError,
    EtcdError,
    EtcdUnavailableError,
)
from ha.model.etcd.responses import WatchLine, decode_error, decode_response
from ha.model.etcd.wire import PROGRESS_HEADER

_SILENT_PERIODS = 3
_SILENCE_MIN_S = 0.25
"""With a shorter limit a busy machine would look like a dead one."""
_PROBE_EVERY_S = 2.0
"""How long a stream without a known progress period may be silent before the member is probed."""


class WatchReader:
    """An async iterator of `WatchBatch`: see `ha.model.etcd.client.EtcdClient.watch`."""

    def __init__(
        self, endpoint: Endpoint, response: StreamedResponse, request: WatchCreateRequest, *, progress_notify: bool
    ) -> None:
        self.address = endpoint.address
        """The member that serves this watch."""
        self.created_revision = 0
        """The member's revision when it created the watch."""
        self._endpoint = endpoint
        self._response = response
        self._progress_notify = progress_notify
        self._floor = request.start_revision - 1
        self._lines: deque[bytes] = deque()
        self._partial: list[bytes] = []
        period_s = float(response.headers.get(PROGRESS_HEADER, 0))
        self.sends_progress = period_s > 0
        """Whether the member sends progress notifications periodically."""
        self._silence_s = max(_SILENT_PERIODS * period_s, _SILENCE_MIN_S) if self.sends_progress else _PROBE_EVERY_S
        self._on_data: Callable[[], None] = endpoint.record_response

    def ignore_silence(self, *, on_data: Callable[[], None]) -> None:
        """Leave it to the caller to detect a dead member."""
        self._silence_s, self._on_data = inf, on_data

    async def wait_created(self) -> None:
        """Wait until the member has confirmed the watch. Raises EtcdError when it refuses."""
        line = decode_response(WatchLine, await self._next_line())
        if line.error is not None:
            raise line.error.exception()
        if line.result is None or not line.result.created:
            raise EtcdUnavailableError(UNAVAILABLE, "the watch was not confirmed", definite=True)
        if line.result.canceled:
            raise EtcdError(INVALID_ARGUMENT, line.result.cancel_reason, definite=True)
        self.created_revision = line.result.header.revision

    def __aiter__(self) -> WatchReader:
        return self

    async def __anext__(self) -> WatchBatch:
        while True:
            line = decode_response(WatchLine, await self._next_line())
            if line.error is not None:
                self._endpoint.record_failure()
                raise line.error.exception()
            result = line.result
            if result is None:
                continue
            if result.canceled:
                raise _cancellation(result.compact_revision, result.cancel_reason)
            if result.events:
                return WatchBatch(result.events[-1].kv.mod_revision, result.events)
            if self._progress_notify:
                # `start_revision` may be ahead of a lagging member. Everything before it was delivered already.
                return WatchBatch(max(result.header.revision, self._floor), [])

    async def _next_line(self) -> bytes:
        while not self._lines:
            piece = await self._next_piece()
            head, *rest = piece.split(b"\n")
            self._partial.append(head)
            for part in rest:
                line, self._partial = b"".join(self._partial), [part]
                if line:
                    self._lines.append(line)
        return self._lines.popleft()

    async def _next_piece(self) -> bytes:
        """Return the next bytes. Raises EtcdUnavailableError if the stream ends or the member is dead."""
        while True:
            try:
                with trio.move_on_after(self._silence_s):
                    piece = await anext(self._response, b"")
                    if not piece:
                        raise EtcdUnavailableError(UNAVAILABLE, f"{self.address} ended the watch", definite=True)
                    self._on_data()
                    return piece
            except HttpError as error:
                self._endpoint.record_failure()
                raise EtcdUnavailableError(UNAVAILABLE, f"{self.address}: {error}", definite=True) from error
            if not await self._endpoint.is_alive() or self.sends_progress:
                self._endpoint.record_failure()
                raise EtcdUnavailableError(UNAVAILABLE, f"{self.address}: the watch is silent", definite=True)


async def open_watch(
    stack: AsyncExitStack, endpoint: Endpoint, request: WatchCreateRequest, *, timeout_s: float, progress_notify: bool
) -> WatchReader:
    """Open a watch on one member; `stack` closes it. Raises HttpError, EtcdError."""
    body = msgspec.json.encode({"create_request": request})
    async with AsyncExitStack() as attempt:
        with trio.move_on_after(timeout_s):
            response = await attempt.enter_async_context(
                endpoint.http.stream(
                    "POST",
                    "/v3/watch",
                    body=body,
                    headers={"grpc-metadata-hasleader": "true"},
                    connect_timeout_s=timeout_s,
                )
            )
            if response.status != 200:
                raise decode_error(response.status, await response.read())
            reader = WatchReader(endpoint, response, request, progress_notify=progress_notify)
            await reader.wait_created()
            stack.push_async_callback(attempt.pop_all().aclose)
            return reader
    raise RequestTimeout("the watch was not confirmed in time")


def _cancellation(compact_revision: int, reason: str) -> EtcdError:
    if compact_revision:
        return CompactedError(COMPACTED.code, COMPACTED.message, definite=True, compact_revision=compact_revision)
    return EtcdUnavailableError(UNAVAILABLE, reason or "the watch was canceled", definite=True)
