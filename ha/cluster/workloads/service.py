"""Requests to a Service, as its users send them: to the node port of kube-proxy, without the API.

Each request opens a connection, so that kube-proxy chooses a Pod for it. The clients are divided among the nodes that
run the Pods of users. After a failure a client uses the next node.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import cycle

import trio

import ha
from ha.cluster.workloads.clients import Connection
from ha.cluster.workloads.configmaps import NAMESPACE
from ha.cluster.workloads.context import ClusterContext, for_each, retry, take_turns
from ha.cluster.workloads.pods import PodClient
from ha.history import Operation
from ha.http import Response
from ha.model.kube.kinds import SERVICE, Object
from ha.workload import Driver, NotSetUpError
from ha.workload.pacing import Arrivals
from ha.workload.recorder import Reply
from ha.world import Address

_IMAGE = f"ha/serve-hostname:{ha.__version__}"
_POD_PORT = 9376


class ServiceClient(Connection):
    """A client of a Service. `nodes`: the node ports, beginning with the first one to use."""

    def __init__(self, context: ClusterContext, number: int, nodes: Sequence[Address]) -> None:
        self._nodes = cycle(nodes)
        super().__init__(context, number, next(self._nodes), max_idle=0)

    async def disconnect(self) -> None:
        """Use the next node from now on."""
        self._server = next(self._nodes)
        await super().disconnect()

    async def get(self) -> Operation:
        """Perform one operation and record it."""
        begun = self._begin("service", self.workload)
        return await self._complete(begun, await self._send("GET", "/", b"", _interpret))


def _interpret(response: Response) -> Reply:
    if response.status != 200:
        return Reply(outcome="fail", error=str(response.status), served=False)
    return Reply(outcome="ok")


class Service(Driver):
    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._clients: list[ServiceClient] = []

    async def set_up(self) -> None:
        """Wait until the Pods are ready and every node forwards to them."""
        context = self._context
        api = PodClient(context)

        async def deploy() -> int:
            await api.deploy(context.name, _IMAGE)
            service = await api.create(SERVICE, _manifest(context.name))
            return int(service["spec"]["ports"][0]["nodePort"])

        port = await api.set_up(deploy)
        await api.aclose()
        nodes = [Address(address, port) for address in context.pod_nodes]

        async def wait_forwarding(client: ServiceClient) -> str | None:
            async def attempt() -> str | None:
                return (await client.get()).error

            return await retry(client, attempt, patience_s=context.patience_s)

        probes = [ServiceClient(context, number, [node]) for number, node in enumerate(nodes)]
        if error := await for_each(probes, wait_forwarding):
            raise NotSetUpError(f"workload {context.name}: {error}")
        for number in range(context.spec.clients):
            first = number % len(nodes)
            self._clients.append(ServiceClient(context, number, [*nodes[first:], *nodes[:first]]))

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        await take_turns(self._clients, arrivals, ServiceClient.get, until)


def _manifest(name: str) -> Object:
    """Return a Service for the Pods of the Deployment with the same name."""
    return {
        "metadata": {"name": name, "namespace": NAMESPACE},
        "spec": {"type": "NodePort", "selector": {"app": name}, "ports": [{"port": 80, "targetPort": _POD_PORT}]},
    }
