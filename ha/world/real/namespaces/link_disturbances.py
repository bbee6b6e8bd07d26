"""The link disturbances in force on a network of namespaces, for the supervisor.

The switch applies them to all programs, and counts the frames of each link. A disturbance is not attested if it
affected no frame, or if the switch meanwhile lost frames that no disturbance asked for.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence

import trio

from ha.world import Disturbance, Evidence, Link, NotAttestedError
from ha.world.disturbances import LinkDisturbance, describe, ends_of, index_in_force, require_nodes
from ha.world.real.zygote import protocol
from ha.world.real.zygote.client import ZygoteClient


class LinkDisturbances:
    """See `ha.world.World` for the methods."""

    def __init__(self, zygote: ZygoteClient, nodes: Collection[str]) -> None:
        self._zygote, self._nodes = zygote, nodes
        self._active: dict[int, Disturbance] = {}
        self._last_number = 0
        self._lock = trio.Lock()
        self._lifted: dict[int, protocol.Frames] = {}
        """One request may end the disturbances of several callers."""

    async def impose(self, disturbance: LinkDisturbance) -> Evidence:
        require_nodes(ends_of(disturbance.links), self._nodes)
        self._last_number += 1
        self._active[self._last_number] = disturbance
        await self._apply()
        return {"in_force": describe(disturbance), "connections": await self._count(disturbance.links, reset=False)}

    async def lift(self, disturbance: LinkDisturbance) -> Evidence:
        number = list(self._active)[index_in_force(disturbance, list(self._active.values()))]
        del self._active[number]
        await self._apply()
        return {"lifted": describe(disturbance), **attest(self._lifted.pop(number, protocol.Frames([], 0)))}

    async def reset(self, links: Sequence[Link]) -> Evidence:
        require_nodes(ends_of(links), self._nodes)
        count = await self._count(links, reset=True)
        if not count:
            raise NotAttestedError("no connection was open over these links")
        return {"connections_reset": count}

    async def _apply(self) -> None:
        async with self._lock:
            reply = await self._zygote.request_network(protocol.SetLinks(0, dict(self._active)))
            self._lifted |= reply.lifted

    async def _count(self, links: Sequence[Link], *, reset: bool) -> int:
        return (await self._zygote.request_network(protocol.CountConnections(0, list(links), reset))).connections


def attest(frames: protocol.Frames) -> Evidence:
    """Return the evidence of a lifted disturbance: its frames in total, and by link. Raises NotAttestedError."""
    if frames.overflow:
        raise NotAttestedError(
            f"undone, but the switch could not keep up and lost {frames.overflow} frames that no fault asked for; "
            "reduce the load, or use a machine that is less busy"
        )
    totals = sum((Counter(counts) for _, counts in frames.links), Counter[str]())
    if totals.keys() <= {"passed"}:
        raise NotAttestedError("undone, but no frame was disturbed meanwhile, so there is no evidence")
    by_link = {f"{source} → {target}": counts for (source, target), counts in sorted(frames.links)}
    return {**{f"frames_{outcome}": count for outcome, count in sorted(totals.items())}, "affected": by_link}
