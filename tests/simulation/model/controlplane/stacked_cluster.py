"""A complete cluster in virtual time: kubelets run etcd and the control plane as static pods, behind a load balancer.

Only the world is simulated. Everything else is production code.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

import msgspec
import trio

from ha.cluster.certificates import issue_certificates
from ha.cluster.plan import plan
from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import CONFIG_MAP, DEPLOYMENT, LEASE, NODE, POD, Object
from ha.spec import NodeGroup, Topology
from ha.spec.timings import FAST
from ha.world import with_tls
from tests.fakes.world import FakeWorld
from tests.simulation.model.controlplane.cluster import deployment

TOPOLOGY = Topology(
    name="stacked-3",
    nodes=[NodeGroup(role="control-plane", count=3), NodeGroup(role="worker", count=2)],
    timings=msgspec.structs.replace(FAST, pod_eviction_toleration=3.0),
)


class StackedCluster:
    def __init__(self, world: FakeWorld) -> None:
        addresses = {name: world.address(name) for name in TOPOLOGY.node_roles}
        self.world = world
        self.plan = plan(TOPOLOGY, addresses, cluster_token="test", certificates=issue_certificates(world, TOPOLOGY))
        self.admin = self.plan.certificates.admin[self.plan.endpoint.port]
        net = with_tls(world.host("tester").net, self.admin)
        self.client = KubeClient(net, self.plan.endpoint, user_agent="test", timeout_s=1.0)

    async def boot(self, *names: str) -> None:
        for name in names:
            node = self.plan.nodes[name]
            await self.world.boot(name, node.process, node.program, node.config)

    async def deploy(self, **spec: Any) -> None:
        """Create a Deployment of four Pods and wait until they are available."""
        await self.client.create(DEPLOYMENT, deployment("web", 4, **spec))

        async def available() -> bool:
            found = await self.client.get(DEPLOYMENT, "web", "default")
            return (found.get("status") or {}).get("availableReplicas") == 4

        await self.until(available, 10)

    async def until(self, holds: Callable[[], Awaitable[bool]], within_s: float) -> None:
        """Wait until an async condition holds. It does not hold while the API fails."""
        with trio.fail_after(within_s):
            while True:
                try:
                    if await holds():
                        return
                except (ApiError, HttpError):
                    pass
                await trio.sleep(0.05)

    async def booted(self) -> bool:
        """Whether all nodes are ready and the load balancer has found all API servers ready."""
        up = {fields["backend"] for *_, fields in self.world.logs if fields.get("after") == "up"}
        return up == self.plan.api_servers.keys() and await self.nodes_ready()

    async def nodes_ready(self) -> bool:
        nodes = (await self.client.list(NODE)).items
        return len(nodes) == 5 and all(condition_status(n, "Ready") == "True" for n in nodes)

    async def active_pods(self) -> list[Object]:
        pods = (await self.client.list(POD, "default")).items
        return [p for p in pods if not p["metadata"].get("deletionTimestamp")]

    async def accepts_writes(self) -> bool:
        await self.client.create(CONFIG_MAP, {"metadata": {"generateName": "test-", "namespace": "default"}})
        return True

    async def holder(self, lease: str) -> str:
        found = await self.client.get(LEASE, lease, "kube-system")
        return str(found["spec"]["holderIdentity"]).partition("_")[0]
