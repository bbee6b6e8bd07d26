"""Unwraps exceptions. Each nursery puts those of its tasks into another group."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from ha.spec.problems import SpecError


def innermost(error: BaseException) -> BaseException:
    """The only exception in nested groups, or else the exception itself. Problems of the input count as one."""
    while isinstance(error, BaseExceptionGroup) and (len(error.exceptions) == 1 or error.split(SpecError)[1] is None):
        error = error.exceptions[0]
    return error


def first_error(error: Exception) -> Exception:
    return first_error(error.exceptions[0]) if isinstance(error, ExceptionGroup) else error


@contextmanager
def unwrapped_errors() -> Iterator[None]:
    """Raise `innermost` of an exception group."""
    try:
        yield
    except BaseExceptionGroup as group:
        raise innermost(group) from None
