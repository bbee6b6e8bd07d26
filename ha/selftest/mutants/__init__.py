"""Mutants: bugs that are planted on purpose to test the checkers.

A mutant is a small patch to the cluster. It is planted by name, for one simulation only. Each mutant is a
plausible mistake that breaks a guarantee to users. Without faults, the cluster still starts and serves requests.
If the search misses a mutant, it lacks a checker, a workload or a fault schedule.

If two mechanisms protect the same guarantee, the mutant removes both, and its summary says so.

Each module has the mutants of one part of the cluster, as functions that return their patches.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any, TypeAlias

from ha.spec import MutantName

__all__ = ["Mutant", "Patch", "mutant", "planted", "registry"]

Patch: TypeAlias = tuple[Any, str, Any]
"""(object or dict, attribute name or key, replacement value)"""


@dataclass(frozen=True, slots=True)
class Mutant:
    """One mutant. `component`: the part that it patches, such as raft, etcd or kube-apiserver."""

    name: MutantName
    component: str
    summary: str
    """The bug, in one line."""
    patches: Callable[[], Sequence[Patch]]


_MUTANTS: dict[MutantName, Mutant] = {}


def mutant(name: MutantName, component: str, summary: str) -> Callable[[Callable[[], Sequence[Patch]]], Mutant]:
    """Register the decorated function, which returns the patches, as a mutant."""

    def register(patches: Callable[[], Sequence[Patch]]) -> Mutant:
        assert name not in _MUTANTS, name
        _MUTANTS[name] = Mutant(name, component, summary, patches)
        return _MUTANTS[name]

    return register


def after(owner: type, name: str, bug: Callable[..., None]) -> Patch:
    """Return a patch that calls `bug` after a method without a result. It gets the positional arguments."""
    original = getattr(owner, name)

    def method(*arguments: object, **options: object) -> None:
        original(*arguments, **options)
        bug(*arguments)

    return owner, name, method


def registry() -> dict[MutantName, Mutant]:
    """Return every mutant by its name, sorted by component and name."""
    # These modules register their mutants. They import the components that they patch.
    from ha.selftest.mutants import controlplane, etcd, maintenance, membership, raft, watches  # noqa: F401, PLC0415

    return {found.name: found for found in sorted(_MUTANTS.values(), key=lambda one: (one.component, one.name))}


@contextmanager
def planted(name: MutantName | None) -> Iterator[None]:
    """Plant a mutant in this process, and remove it afterwards. None plants nothing."""
    with ExitStack() as stack:
        for owner, key, replacement in [] if name is None else registry()[name].patches():
            is_table = isinstance(owner, dict)
            put = owner.__setitem__ if is_table else partial(setattr, owner)
            stack.callback(put, key, (owner if is_table else vars(owner))[key])
            put(key, replacement)
        yield
