"""The two most common uses of a nursery."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager
from typing import TypeVar

import trio

_Item = TypeVar("_Item")
_Result = TypeVar("_Result")


async def gather(work: Callable[[_Item], Awaitable[_Result]], items: Iterable[_Item]) -> list[_Result]:
    """Call `work` for all items concurrently. Returns the results in the order of the items."""
    results: dict[int, _Result] = {}

    async def run(index: int, item: _Item) -> None:
        results[index] = await work(item)

    async with trio.open_nursery() as nursery:
        for index, item in enumerate(items):
            nursery.start_soon(run, index, item)
    return [results[index] for index in sorted(results)]


@asynccontextmanager
async def background(*tasks: Callable[[], Awaitable[object]]) -> AsyncIterator[trio.Nursery]:
    """Run tasks during the body. Its end cancels them, and all others that it has started in the nursery."""
    async with trio.open_nursery() as nursery:
        for task in tasks:
            nursery.start_soon(task)
        yield nursery
        nursery.cancel_scope.cancel()
