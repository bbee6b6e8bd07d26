"""The workload ``set``: clients add unique elements, and a final read shows which of them remain.

A client without ``add`` and ``elements`` writes a key for each element. The history always has that form: one write for
each element, and one final read for each that was acknowledged.

The final read must not take a replica that lags for a loss, nor a deposed leader for the truth. So it first adds a
*marker*. A node whose response contains the marker is *current*: it has applied a write that began after the load.

* If all nodes that respond are current and have every element, nothing is lost.
* Any other result counts only when it has stopped changing: briefly if the nodes agree, and for long if they do not. A
  deposed leader may need that time to notice, and then discards its last writes.
* Nodes that are not current are ignored then. If the current ones still differ, the leader decides.

Without such a result, the only final read is a failed one that gives the reason.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TypeAlias

import trio

from ha.concurrency import gather
from ha.custom.clients.messages import Response
from ha.custom.workloads.base import SystemDriver
from ha.custom.workloads.sessions import Deployment, Session
from ha.history import Operation
from ha.workload import Context

_AGREED_SHARE = 1 / 20
_DISPUTED_SHARE = 1 / 3
"""How long a result must stay the same, as shares of the time limit: 3 s and 20 s."""
_POLL_S = 0.2
_WHOLE_SET_S = 10.0
"""The least time for a call that returns all elements."""
_READERS = 4
"""For each node, if elements are keys."""
_ATTEMPTS = 5

_Missing: TypeAlias = Mapping[Session, frozenset[str] | None]
"""For each node that responded: the acknowledged elements that it lacks. None: it is not current."""


class SetDriver(SystemDriver):
    def __init__(self, context: Context, deployment: Deployment) -> None:
        super().__init__(context, deployment)
        self._acknowledged: list[str] = []
        self._markers: list[str] = []
        self._found: dict[str, set[str]] = {}
        """By node: the keys that it has returned since the last marker."""
        self._error = "no node returns an element that was added after the load"

    @property
    def _has_set(self) -> bool:
        return "add" in self._methods and "elements" in self._methods

    def _adding(self, element: str) -> tuple[str, ...]:
        """Return the method that adds an element, and its arguments."""
        return ("add", element) if self._has_set else ("write", element, element)

    async def _try_out(self) -> None:
        if self._has_set:
            await self._must_succeed("add", self._trial)
            await self._must_succeed("elements")
        else:
            await self._try_out_registers()

    async def _turn(self, session: Session, late_s: float) -> Operation:
        element = f"{self._prefix}-{next(self._values)}"
        begun = self._begin_write(session, element, element, late_s)
        write = self._complete(begun, await session.call(*self._adding(element)))
        if write.outcome == "ok":
            self._acknowledged.append(element)
        return write

    async def read_back(self) -> Sequence[Operation]:
        async with self._sessions(range(self._node_count)) as sessions:
            missing = await self._settled(sessions)
        views = {session: lost for session, lost in missing.items() if lost is not None}
        if len(set(views.values())) > 1:
            counts = ", ".join(f"{session.node} lacks {len(lost)}" for session, lost in views.items())
            self._error = f"the nodes disagree about acknowledged elements, and none of them leads alone: {counts}"
            leaders = await self._deployment.leaders()
            views = {session: lost for session, lost in views.items() if [session.node] == leaders}
        begin = partial(self._context.recorder.begin, self._context.name)
        if not views:
            self._complete(begin(0, "read", self._context.name), Response("fail", error=self._error))
            return []
        session, lost = next(iter(views.items()))
        return [
            self._complete(begin(session.number, "read", element), Response("ok", None if element in lost else element))
            for element in self._acknowledged
        ]

    async def _settled(self, sessions: list[Session]) -> _Missing:
        """Read all nodes until the result counts. Returns nothing if it does not in time."""
        patience_s = self._context.patience_s
        deadline = trio.current_time() + patience_s
        missing: _Missing = {}
        since_s = 0.0
        while True:
            if all(lost is None for lost in missing.values()):
                await self._at_any_node(list(sessions), self._add_marker, deadline)
            started_s, previous = trio.current_time(), missing
            responses = zip(sessions, await gather(self._read_node, sessions), strict=True)
            missing = {session: response.value for session, response in responses if response.outcome == "ok"}
            results = set(missing.values())
            if results == {frozenset()}:
                return missing
            calm_s = patience_s * (_DISPUTED_SHARE if len(results) > 1 else _AGREED_SHARE)
            if results != set(previous.values()):
                since_s = trio.current_time()
            elif results - {None} and started_s - since_s >= calm_s:
                return missing
            if trio.current_time() >= deadline:
                if results - {None}:
                    self._error = f"the elements were still changing after {patience_s:g} s"
                return {}
            await trio.sleep(_POLL_S)

    async def _add_marker(self, session: Session) -> str | None:
        marker = f"{self._trial}-{next(self._values)}"
        response = await session.call(*self._adding(marker))
        if response.outcome != "ok":
            self._error = f"no node accepts a write after the load; {session.node}: {response.error}"
            return None
        self._error = "no node returns an element that was added after the load"
        self._markers.append(marker)
        self._found.clear()
        return marker

    async def _read_node(self, session: Session) -> Response:
        """The value of the response is that of `_Missing`."""
        if not self._markers:
            return Response("fail")
        response = await (self._read_set(session) if self._has_set else self._read_keys(session))
        if response.outcome != "ok":
            self._error = f"{session.node}: {response.error}"
        return response

    async def _read_set(self, session: Session) -> Response:
        response = await session.call("elements", timeout_s=max(self._timeout_s, _WHOLE_SET_S))
        if response.outcome != "ok":
            return response
        found = set(response.value)
        return Response("ok", None if found.isdisjoint(self._markers) else frozenset(self._acknowledged) - found)

    async def _read_keys(self, session: Session) -> Response:
        for marker in dict.fromkeys([self._markers[-1], self._markers[0]]):  # a node that lags gets the first one first
            response = await session.call("read", marker)
            if response.outcome != "ok":
                return response
            if response.value == marker:
                break
        else:
            return Response("ok")
        found = self._found.setdefault(session.node, set())
        unread = [element for element in self._acknowledged if element not in found]

        async def work(reader: Session) -> Response | None:
            while unread:
                element = unread.pop()
                for _ in range(_ATTEMPTS):
                    if (read := await reader.call("read", element)).outcome == "ok":
                        break
                else:
                    return read
                if read.value == element:
                    found.add(element)
            return None

        async with self._sessions([session.number] * _READERS) as readers:
            failure = next(filter(None, await gather(work, readers)), None)
        return failure or Response("ok", frozenset(self._acknowledged) - found)
