"""Ends the start of a real control plane whose `extra_args` keep a program from running.

The names of flags are checked before the start. A program checks their values only when it runs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Collection

from ha.system import StartFailedError, Supervisor
from ha.system.logs import log_end
from ha.world import ProcessExit

_EXITS_MAX = 3


async def fail_on_exits(
    supervisor: Supervisor, components: Collection[str], exits: AsyncIterator[tuple[str, ProcessExit]]
) -> None:
    """Raise StartFailedError if one of the components exits repeatedly without a documented cause."""
    counts: Counter[tuple[str, str]] = Counter()
    async for node, end in exits:
        if end.name in components and end.code and not supervisor.exit_cause(node, end):
            counts[node, end.name] += 1
            if counts[node, end.name] >= _EXITS_MAX:
                reason = f"{end.name} on {node} exited {_EXITS_MAX} times; check control_plane.extra_args.{end.name}"
                raise StartFailedError(reason + log_end(supervisor.world, node, end.name))
