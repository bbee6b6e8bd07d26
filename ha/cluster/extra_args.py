"""Ends the start of a cluster whose `extra_args` keep a real program from running.

The names of flags are checked before the start. A program checks their values only when it runs.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Mapping

from ha.spec import Topology
from ha.spec.kubernetes.engines import engine_of
from ha.system import StartFailedError, Supervisor
from ha.system.logs import log_excerpt
from ha.world import ProcessExit

_EXITS_MAX = 3


def flagged_programs(topology: Topology) -> dict[str, str]:
    """Return the real programs that get flags from the user, each with the field of those flags."""
    fields = {"etcd": "etcd.extra_args"} if topology.etcd.extra_args and engine_of(topology, "etcd").is_real else {}
    if engine_of(topology, "control_plane").is_real:
        fields |= {name: f"control_plane.extra_args.{name}" for name in topology.control_plane.extra_args}
    return fields


async def fail_on_exits(
    supervisor: Supervisor, components: Mapping[str, str], exits: AsyncIterator[tuple[str, ProcessExit]]
) -> None:
    """Raise StartFailedError if one of the components exits repeatedly without a documented cause."""
    counts: Counter[tuple[str, str]] = Counter()
    async for node, end in exits:
        if end.name in components and end.code and not supervisor.exit_cause(node, end):
            counts[node, end.name] += 1
            if counts[node, end.name] >= _EXITS_MAX:
                reason = f"{end.name} on {node} exited {_EXITS_MAX} times; check {components[end.name]}"
                raise StartFailedError(reason, log_excerpt(supervisor.world, node, end.name))
