"""The actions that faults consist of. Each one can be injected and undone separately."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

import trio

from ha.chaos.targets import Victim
from ha.cluster.cluster import Cluster
from ha.world import Bandwidth, Cut, Delay, Disturbance, Evidence, Link, NotAttestedError, Refuse, SlowDisk


class Action(Protocol):
    """One part of a fault. Its text names it in the evidence.

    `inject` and `undo` return the evidence that they took effect. They raise LookupError if the victim does not exist,
    and NotAttestedError if there is no evidence.
    """

    def disables(self, core: Collection[str], members: Collection[str]) -> bool:
        """Report whether it can keep the nodes of `core` from serving. `members`: all hosts of etcd members."""
        ...

    async def inject(self, cluster: Cluster) -> Evidence: ...

    async def undo(self, cluster: Cluster) -> Evidence: ...


@dataclass(frozen=True, slots=True)
class _VictimAction:
    victim: Victim

    def __str__(self) -> str:
        return str(self.victim)

    def disables(self, core: Collection[str], members: Collection[str]) -> bool:  # noqa: ARG002  (see Action)
        return self.victim.node in core


@dataclass(frozen=True, slots=True)
class KillAction(_VictimAction):
    """SIGKILL, like a power cut (a whole node) or the OOM killer (one process).

    Undoing it boots the node. A single process is restarted by its kubelet or, if it is the first process of the node,
    by the init system. Undoing waits for that.
    """

    boot_delay_s: float = 0.0

    async def inject(self, cluster: Cluster) -> Evidence:
        if self.victim.process is None:
            return await cluster.power_off(self.victim.node)
        return await cluster.signal(self.victim.node, "kill", process=self.victim.process)

    async def undo(self, cluster: Cluster) -> Evidence:
        if self.victim.process is None:
            if self.boot_delay_s:
                await trio.sleep(self.boot_delay_s)
            process = await cluster.boot(self.victim.node)
            return {"booted": {process.name: process.pid}}
        return await _wait_running(cluster, self.victim.node, self.victim.process)


class WipeDiskAction(KillAction):
    """The loss of a disk. The process dies and comes back with an empty one, as after a `KillAction`.

    The process is paused first, so that it writes nothing while its disk is emptied. This is also how to replace a
    member that refuses to start because its disk is damaged.
    """

    async def inject(self, cluster: Cluster) -> Evidence:
        node, process = self.victim.node, self.victim.process
        if process is not None and process not in {info.name for info in await cluster.world.processes(node)}:
            return await cluster.world.wipe(node, process=process)  # it is down, perhaps because of its disk
        await cluster.signal(node, "pause", process=process)
        try:
            wiped = await cluster.world.wipe(node, process=process)
        finally:
            killed = await super().inject(cluster)
        return {**killed, **wiped}


class PauseAction(_VictimAction):
    """SIGSTOP: processes freeze with open connections, as under a stalled hypervisor or heavy swapping."""

    async def inject(self, cluster: Cluster) -> Evidence:
        return await cluster.signal(self.victim.node, "pause", process=self.victim.process)

    async def undo(self, cluster: Cluster) -> Evidence:
        return await cluster.signal(self.victim.node, "resume", process=self.victim.process)


class RestartAction(_VictimAction):
    """An orderly restart, as in a rolling upgrade: SIGTERM, wait for the exit, start again."""

    async def inject(self, cluster: Cluster) -> Evidence:
        node, process = self.victim.node, self.victim.process
        if process is not None:
            exited = await cluster.signal(node, "terminate", process=process)
            return {**exited, **await _wait_running(cluster, node, process)}
        exited = await cluster.shut_down(node)
        booted = await cluster.boot(node)
        return {**exited, "booted": {booted.name: booted.pid}}

    async def undo(self, cluster: Cluster) -> Evidence:  # noqa: ARG002  (see Action)
        raise AssertionError(f"a restart of {self.victim} has nothing to undo")


async def _wait_running(cluster: Cluster, node: str, process: str) -> Evidence:
    """Wait until a process runs again. Raises NotAttestedError after twice the maximum back-off."""
    limit_s = 2 * cluster.plan.topology.timings.container_backoff_max
    with trio.move_on_after(limit_s):
        while True:
            for info in await cluster.world.processes(node):
                if info.name == process:
                    return {"running": {process: info.pid}}
            await trio.sleep(0.02)
    raise NotAttestedError(f"{process} on {node} did not run again within {limit_s:g} s")


@dataclass(frozen=True, slots=True)
class ResetAction:
    """Resets connections at both ends, like a firewall that loses its state or a NAT that restarts."""

    links: tuple[Link, ...]

    def __str__(self) -> str:
        return "links"

    def disables(self, core: Collection[str], members: Collection[str]) -> bool:  # noqa: ARG002  (see Action)
        return any(source in core and destination in core for source, destination in self.links)

    async def inject(self, cluster: Cluster) -> Evidence:
        return await cluster.world.reset(self.links)

    async def undo(self, cluster: Cluster) -> Evidence:  # noqa: ARG002  (see Action)
        raise AssertionError("a reset has nothing to undo")


@dataclass(frozen=True, slots=True)
class DisturbanceAction:
    """Imposes a disturbance of links, a disk or a clock on the world, until it is undone."""

    label: str
    disturbance: Disturbance

    def __str__(self) -> str:
        return self.label

    def disables(self, core: Collection[str], members: Collection[str]) -> bool:
        """Report whether it can keep the nodes of `core` from serving.

        Three kinds of disturbances can:

        * any disturbance within the core,
        * a slow disk or link anywhere, because the core waits for it,
        * a cut that lets a member outside the core reach only a part of the core's members. It may lead that part. Then
          these members do not vote for another leader.
        """
        match self.disturbance:
            case Delay() | Bandwidth() | SlowDisk():
                return True
            case Cut() | Refuse():
                links = set(self.disturbance.links)
                return any(source in core and destination in core for source, destination in links) or any(
                    self._is_uneven(links, outsider, [member for member in members if member in core])
                    for outsider in members
                    if outsider not in core
                )
        return self.disturbance.node in core

    def _is_uneven(self, links: Collection[Link], outsider: str, inside: Sequence[str]) -> bool:
        """Report whether an outsider can reach, or be reached by, some of these members but not all."""
        outbound = {(outsider, member) in links for member in inside}
        inbound = {(member, outsider) in links for member in inside}
        if isinstance(self.disturbance, Cut):
            return len(outbound) > 1 or len(inbound) > 1
        return True in outbound | inbound  # refused connections matter only where none was open before

    async def inject(self, cluster: Cluster) -> Evidence:
        return await cluster.world.impose(self.disturbance)

    async def undo(self, cluster: Cluster) -> Evidence:
        return await cluster.world.lift(self.disturbance)


def cut_links(actions: Iterable[Action]) -> list[Link]:
    """Return the links that these actions cut, sorted."""
    disturbances = [action.disturbance for action in actions if isinstance(action, DisturbanceAction)]
    return sorted({link for one in disturbances if isinstance(one, Cut) for link in one.links})
