"""Transactions on lists, generated as in Elle (Kingsbury and Alvaro, 2020).

A transaction has one to four steps. Each reads a list or appends a unique element to it. Some keys are far more likely
than others, so that transactions conflict. A key is retired when its list is long, because every read returns it whole.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import trio

from ha.client import Step
from ha.custom.workloads.base import SystemDriver
from ha.custom.workloads.sessions import Deployment, Session
from ha.history import Operation
from ha.history.lists import Append, ReadList
from ha.workload import Context
from ha.workload.recorder import Reply

_STEPS_MAX = 4
_APPENDS_MAX = 32


class ListAppendDriver(SystemDriver):
    def __init__(self, context: Context, deployment: Deployment) -> None:
        super().__init__(context, deployment)
        self._appends: dict[str, int] = {}
        """By key, also of retired ones."""
        self._active = [self._new_key() for _ in range(context.spec.keys)]
        self._weights = [0.5**position for position in range(len(self._active))]

    async def _try_out(self) -> None:
        await self._must_succeed("transact", [Step(self._trial, 1), Step(self._trial, None)])

    async def _turn(self, session: Session, late_s: float) -> Operation:
        return await self._transact(session, [self._step() for _ in range(self._random.randint(1, _STEPS_MAX))], late_s)

    async def read_back(self) -> Sequence[Operation]:
        """Read every list, because only a read shows the order of its appends."""
        deadline = trio.current_time() + self._context.patience_s
        keys, final = [key for key, appends in self._appends.items() if appends], []

        async def read(steps: list[Step], session: Session) -> Operation | None:
            operation = await self._transact(session, steps, 0.0)
            return operation if operation.outcome == "ok" else None

        async with self._sessions(range(self._node_count)) as sessions:
            for first in range(0, len(keys), _STEPS_MAX):
                steps = [Step(key, None) for key in keys[first : first + _STEPS_MAX]]
                if (found := await self._at_any_node(sessions, partial(read, steps), deadline)) is None:
                    break
                final.append(found)
        return final

    def _step(self) -> Step:
        (position,) = self._random.choices(range(len(self._active)), self._weights)
        key = self._active[position]
        if self._random.random() < 0.5:
            return Step(key, None)
        self._appends[key] += 1
        if self._appends[key] == _APPENDS_MAX:
            self._active[position] = self._new_key()
        return Step(key, self._appends[key])

    def _new_key(self) -> str:
        key = f"{self._prefix}-{len(self._appends)}"
        self._appends[key] = 0
        return key

    async def _transact(self, session: Session, steps: list[Step], late_s: float) -> Operation:
        recorder = self._context.recorder
        planned = tuple(ReadList(key) if element is None else Append(key, element) for key, element in steps)
        begun = recorder.begin(self._context.name, session.number, "txn", "", transaction=planned, late_s=late_s)
        response = await session.call("transact", steps)
        if response.outcome != "ok":
            return recorder.complete(begun, Reply(outcome=response.outcome, error=response.error))
        reads = iter(response.value)
        done = tuple(ReadList(one.key, tuple(next(reads))) if isinstance(one, ReadList) else one for one in planned)
        return recorder.complete(begun, Reply(outcome="ok", transaction=done))
