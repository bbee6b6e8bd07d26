"""How long users wait for Pods: for those of a new Deployment, and for the replacement of a lost one.

An operation ends when the Pods are ready. A client repeats a failed request until it succeeds or the load ends. So an
operation has no timeout, and it lasts as long as a user waits.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from itertools import count

import trio

from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.pods import PodWorkload
from ha.concurrency import background
from ha.history import Operation, OperationType
from ha.model.kube.kinds import DEPLOYMENT, POD
from ha.workload.pacing import Arrivals
from ha.workload.recorder import Reply


class Rollout(PodWorkload):
    """Each operation creates a Deployment. It is deleted afterwards."""

    def __init__(self, context: ClusterContext) -> None:
        super().__init__(context)
        self._numbers = count()
        self._existing: dict[str, None] = {}
        """The Deployments that are not deleted yet."""

    async def set_up(self) -> None:
        """Roll out once, to show that the cluster runs Pods."""
        await self._api.set_up(partial(self._api.deploy, self._new_name()))

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        async with background() as nursery:

            async def roll_out(name: str) -> None:
                await self._api.deploy(name)
                nursery.start_soon(self._delete, name)

            clients = self._context.spec.clients
            await _operate(self._context, "rollout", self._new_name, roll_out, arrivals, until, clients=clients)

    async def read_back(self) -> Sequence[Operation]:
        """Delete the Deployments that still exist."""
        with trio.move_on_after(self._context.patience_s):
            for name in list(self._existing):
                await self._delete(name)
        return await super().read_back()

    def _new_name(self) -> str:
        name = f"{self._context.name}-{next(self._numbers)}"
        self._existing[name] = None
        return name

    async def _delete(self, name: str) -> None:
        await self._api.delete(DEPLOYMENT, name)
        del self._existing[name]


class Replacement(PodWorkload):
    """Each operation deletes a Pod of the same Deployment."""

    async def set_up(self) -> None:
        await self._api.set_up(partial(self._api.deploy, self._context.name))

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        await _operate(self._context, "replacement", lambda: self._context.name, self._replace, arrivals, until)

    async def _replace(self, name: str) -> None:
        victim = self._context.host.random.choice(await self._api.wait_ready(name, 1))
        await self._api.delete(POD, victim)
        await self._api.wait_ready(name, self._context.spec.replicas)


async def _operate(
    context: ClusterContext,
    type_: OperationType,
    next_deployment: Callable[[], str],
    operation: Callable[[str], Awaitable[None]],
    arrivals: Arrivals,
    until: trio.Event,
    *,
    clients: int = 1,
) -> None:
    """Run and record operations until the load ends. Outstanding ones then have as long as any other request."""

    async def work(client: int) -> None:
        while await arrivals.wait(until):
            name = next_deployment()
            begun = context.recorder.begin(context.name, client, type_, name, late_s=arrivals.lateness_s)
            await operation(name)
            context.recorder.complete(begun, Reply(outcome="ok"))

    async with trio.open_nursery() as nursery:
        for client in range(clients):
            nursery.start_soon(work, client)
        await until.wait()
        nursery.cancel_scope.deadline = trio.current_time() + context.timeout_s
