"""What all monitors share: where they report, and how they wrap methods."""
# ruff: noqa: ANN401  (monitors wrap any method)

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Any, Literal, TypeAlias, TypeVar

import trio

from ha.check.violation import Violation
from ha.selftest.monitors.ledger import Ledger
from ha.system import Findings, Sighting
from ha.world.sim import current_node

T = TypeVar("T")
Call: TypeAlias = Callable[[], Awaitable[T]]
Patch: TypeAlias = tuple[type, str, object]
RareState: TypeAlias = Literal[
    "election",
    "new leader",
    "two leaders",
    "snapshot in flight",
    "log truncated",
    "disk replaced",
    "members changing",
    "lease expiring",
    "API server behind",
    "rollout under way",
]


class Monitor(ABC):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        self._findings = findings
        self._ledger = ledger

    @abstractmethod
    def patches(self) -> list[Patch]:
        """Return the wrapped methods. Each method may appear once."""

    def _report(self, reason: str) -> None:
        if not self._findings.violations:
            self._findings.violations.append(Violation(reason, at_s=trio.current_time()))

    def _note(self, state: RareState, node: str) -> None:
        self._findings.on_rare_state(Sighting(trio.current_time(), state, node))


class LedgerMonitor(Monitor):
    """Compares the view of a component with the ledger, until the first rollback.

    After that a component may still see the abandoned history, which the ledger no longer has. A checker
    decides whether it does so for too long.
    """

    def _report(self, reason: str) -> None:
        if not self._ledger.epoch:
            super()._report(reason)


def before(owner: type, name: str, monitor: Callable[..., None]) -> Patch:
    """Return a patch that calls `monitor` before a method, with the node and the positional arguments."""
    original = getattr(owner, name)

    def method(*arguments: Any, **options: Any) -> Any:
        if (node := current_node()) is not None:
            monitor(node, *arguments)
        return original(*arguments, **options)

    return owner, name, method


def after(owner: type, name: str, monitor: Callable[..., None]) -> Patch:
    """Return a patch that calls `monitor` after a method. The method must return None."""
    original = getattr(owner, name)

    def method(*arguments: Any, **options: Any) -> None:
        original(*arguments, **options)
        if (node := current_node()) is not None:
            monitor(node, *arguments)

    return owner, name, method


def around(owner: type, name: str, monitor: Callable[..., object]) -> Patch:
    """Return a patch that calls `monitor` instead of a method, with the original call and all its arguments.

    Unlike `before` and `after`, it also applies to clients outside the cluster, and to processes that were killed.
    """
    original = getattr(owner, name)

    def method(*arguments: Any, **options: Any) -> Any:
        return monitor(partial(original, *arguments, **options), *arguments, **options)

    return owner, name, method
