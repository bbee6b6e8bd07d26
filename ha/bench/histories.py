"""Generated histories for benchmarks of the checker: concurrent clients of a linearizable store.

The store is a dictionary in memory, and a seed decides everything. Each operation takes effect at one moment between
its invocation and its response. Some responses are lost. Half of those operations take effect, a few of them long after
their client continued.
"""

from __future__ import annotations

from bisect import bisect
from collections.abc import Iterator
from heapq import heappop, heappush
from itertools import accumulate, islice
from random import Random  # noqa: TID251  (seeded, of a benchmark)

import msgspec

from ha.history import Operation, OperationType, Outcome
from ha.history.calls import Call, as_call
from ha.history.columns import Columns, Rows

SHAPE = "20 clients, 100 keys of skewed popularity, 50% reads, 35% writes, 15% compare-and-sets, 1% of unknown outcome"

_CLIENTS, _KEYS, _SKEW = 20, 100, 0.8
_READS, _WRITES, _UNKNOWN = 0.5, 0.35, 0.01
_TAKES_S, _PAUSE_S, _PATIENCE_S, _LATE_S = 0.001, 0.0002, 0.01, 0.1
"""Means: from invocation to effect, and from effect to response; between two operations; until a client without a
response gives up; until a late operation takes effect.
"""
_CHUNK = 20_000


class _Request(msgspec.Struct):
    client: int
    type: OperationType
    key: str
    value: str | None
    expected: tuple[int, str] | None
    """For a compare-and-set: revision and value."""
    invoked_s: float


class _Generator:
    """The store, its clients, and their requests."""

    def __init__(self, seed: int) -> None:
        self._random = Random(seed)  # noqa: S311  (no secret)
        self._popularity = list(accumulate((key + 1) ** -_SKEW for key in range(_KEYS)))
        self._held: dict[str, tuple[int, str]] = {}
        self._revision = 1
        self._values = 0
        self._effects: list[tuple[float, int, _Request, bool]] = []
        """A heap: the time of the effect, a sequence number, the request, and whether its client gets the response."""
        self._number = 0

    def operations(self) -> Iterator[tuple[Operation, str | None]]:
        """Operations without end, in the order of completion, each with the value that a compare-and-set expects."""
        for client in range(_CLIENTS):
            yield from self._send(client, self._after(0.0, _TAKES_S))
        while True:
            at_s, _, request, is_received = heappop(self._effects)
            outcome, value, revision = self._apply(request)
            if is_received:
                received_s = self._after(at_s, _TAKES_S)
                yield _recorded(request, received_s, outcome=outcome, value=value, revision=revision)
                yield from self._send(request.client, self._after(received_s, _PAUSE_S))

    def _send(self, client: int, at_s: float) -> Iterator[tuple[Operation, str | None]]:
        """Schedule the next request of a client. Yields the operations of unknown outcome that come before it."""
        while True:
            request = self._draw(client, at_s)
            if request.type == "read" or self._random.random() >= 2 * _UNKNOWN:
                self._schedule(self._after(at_s, _TAKES_S), request, is_received=True)
                return
            if self._random.random() < 0.5:
                takes_s = _TAKES_S if self._random.random() < 0.8 else _LATE_S
                self._schedule(self._after(at_s, takes_s), request, is_received=False)
            yield _recorded(request, at_s + _PATIENCE_S, outcome="info", value=request.value)
            at_s = self._after(at_s + _PATIENCE_S, _PAUSE_S)

    def _draw(self, client: int, at_s: float) -> _Request:
        key = f"key-{bisect(self._popularity, self._random.random() * self._popularity[-1])}"
        chosen = self._random.random()
        if chosen < _READS:
            return _Request(client, "read", key, None, None, at_s)
        self._values += 1
        expected = self._held.get(key) if chosen >= _READS + _WRITES else None
        return _Request(client, "write" if expected is None else "cas", key, f"v{self._values}", expected, at_s)

    def _schedule(self, at_s: float, request: _Request, *, is_received: bool) -> None:
        self._number += 1
        heappush(self._effects, (at_s, self._number, request, is_received))

    def _after(self, at_s: float, mean_s: float) -> float:
        return at_s + self._random.expovariate(1 / mean_s)

    def _apply(self, request: _Request) -> tuple[Outcome, str | None, int]:
        """Returns outcome, value and revision."""
        held = self._held.get(request.key)
        if request.type == "read":
            return ("ok", None, 0) if held is None else ("ok", held[1], held[0])
        if request.expected is not None and request.expected != held:
            return "fail", request.value, 0 if held is None else held[0]
        assert request.value is not None, "writes have a value"
        self._revision += 1
        self._held[request.key] = self._revision, request.value
        return "ok", request.value, self._revision


def _recorded(
    request: _Request, completed_s: float, *, outcome: Outcome, value: str | None, revision: int | None = None
) -> tuple[Operation, str | None]:
    operation = Operation(
        workload="generated",
        client=request.client,
        type=request.type,
        key=request.key,
        value=value,
        expected=None if request.expected is None else request.expected[0],
        invoked_s=request.invoked_s,
        completed_s=completed_s,
        outcome=outcome,
        revision=revision,
    )
    return operation, None if request.expected is None else request.expected[1]


def as_columns(count: int, seed: int) -> Columns:
    """A history with revisions. The operations themselves are dropped."""
    rows = Rows()
    operations = islice(_Generator(seed).operations(), count)
    while chunk := [operation for operation, _ in islice(operations, _CHUNK)]:
        rows.extend(chunk)
    return rows.columns(_dropped)


def _dropped(row: int) -> Operation:
    raise LookupError(f"operation {row} of a generated history")


def as_calls(count: int, seed: int) -> list[Call]:
    """A history with values only."""
    return [_call(operation, expected) for operation, expected in islice(_Generator(seed).operations(), count)]


def _call(operation: Operation, expected: str | None) -> Call:
    assert operation.type in ("read", "write", "cas"), "no other type is generated"
    return msgspec.structs.replace(as_call(operation, operation.type, expected), client=str(operation.client))
