"""A control plane in virtual time: a real API server on a store in memory, and real kubelets."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from functools import partial
from typing import Any

import trio
from msgspec.structs import replace

from ha.model.controlplane import cloud_controller_manager, controller_manager, scheduler
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import DEPLOYMENT, LEASE, NODE, POD, REPLICA_SET, Kind, Object
from ha.model.node import kubelet
from ha.world import Address, Authority, Credentials, Identity, with_tls
from tests.fakes.apiserver import Api
from tests.fakes.world import FakeWorld

Program = Callable[..., Any]


class Cluster:
    """One API server on the node "api". The test adds nodes, schedulers and controller-managers.

    These have the identities of a real cluster. The test itself needs no certificate, and Pods get no tokens.
    """

    def __init__(self, world: FakeWorld, api: Api, authority: Authority) -> None:
        self._authority = authority
        self.world = world
        self.api = api
        self.server = f"{world.address('api')}:6443"
        net = with_tls(world.host("tester").net, self.credentials("tester", "tester").anonymous())
        self.client = KubeClient(net, Address.parse(self.server), user_agent="test", timeout_s=5.0)

    def credentials(self, node: str, user: str, *groups: str) -> Credentials:
        return self._authority.issue(f"{node}.{user}", Identity(f"system:{user}", groups), [self.world.address(node)])

    async def start_scheduler(self, node: str = "cp", **settings: float) -> None:
        tls = self.credentials(node, "kube-scheduler")
        config = scheduler.Config(name=node, api_server=self.server, tls=tls, **settings)
        await self.world.start(node, _logging_crashes(scheduler.serve, config), process="kube-scheduler")

    async def start_controllers(self, node: str = "cp", **settings: float) -> None:
        tls = self.credentials(node, "kube-controller-manager")
        config = controller_manager.Config(name=node, api_server=self.server, tls=tls, **settings)
        await self.world.start(
            node, _logging_crashes(controller_manager.serve, config), process="kube-controller-manager"
        )

    async def start_cloud(self, config: cloud_controller_manager.Config) -> None:
        config = replace(config, tls=self.credentials(config.name, "cloud-controller-manager"))
        serve = _logging_crashes(cloud_controller_manager.serve, config)
        await self.world.start(config.name, serve, process="cloud-controller-manager")

    async def boot(self, *nodes: str, **settings: Any) -> None:
        """Start a kubelet on each node and wait until they are registered."""
        for node in nodes:
            tls = self.credentials(node, f"node:{node}", "system:nodes")
            config = kubelet.Config(node_name=node, api_server=self.server, tls=tls, **settings)
            await self.world.start(node, partial(kubelet.serve, config=config), process="kubelet")
        await self.until(lambda: self._registered(nodes))

    async def _registered(self, nodes: Iterable[str]) -> bool:
        return {n["metadata"]["name"] for n in await self.list(NODE)} >= set(nodes)

    async def until(self, holds: Callable[[], Any], within_s: float = 60.0) -> float:
        """Wait until an async condition holds. Return how long it took."""
        began = trio.current_time()
        while not await holds():
            assert trio.current_time() - began < within_s, "the condition did not become true in time"
            await trio.sleep(0.05)
        return trio.current_time() - began

    async def list(self, kind: Kind, namespace: str | None = None) -> list[Object]:
        return (await self.client.list(kind, namespace)).items

    async def find(self, kind: Kind, name: str, namespace: str | None = "default") -> Object | None:
        try:
            return await self.client.get(kind, name, namespace if kind.namespaced else None)
        except ApiError as error:
            if error.status != 404:
                raise
            return None

    async def pods(self, *, on: str | None = None, active: bool = True) -> list[Object]:
        """Return the Pods in the namespace default."""
        found = await self.list(POD, "default")
        if active:
            found = [p for p in found if not p["metadata"].get("deletionTimestamp")]
        return [p for p in found if on is None or p["spec"].get("nodeName") == on]

    async def nodes_of_pods(self) -> dict[str, str]:
        return {p["metadata"]["name"]: p["spec"].get("nodeName", "") for p in await self.pods()}

    async def until_placed(self, nodes: Mapping[str, str], within_s: float = 60.0) -> float:
        """Wait until exactly these Pods exist, on these nodes. Return how long it took."""

        async def placed() -> bool:
            return await self.nodes_of_pods() == nodes

        return await self.until(placed, within_s)

    async def deploy(self, replicas: int, **spec: Any) -> float:
        """Create the Deployment "web" and wait until its Pods are available. Return how long it took."""
        await self.client.create(DEPLOYMENT, deployment("web", replicas, **spec))
        return await self.rolled_out()

    async def patch_deployment(self, **spec: Any) -> Object:
        return await self.client.patch(DEPLOYMENT, "web", "default", {"spec": spec})

    async def set_image(self, image: str) -> None:
        await self.patch_deployment(template={"spec": {"containers": [{"name": "c", "image": image}]}})

    async def rolled_out(self, within_s: float = 60.0) -> float:
        """Wait until the rollout of the Deployment is complete. Return how long it took."""
        return await self.until(self.is_rolled_out, within_s)

    async def is_rolled_out(self) -> bool:
        found = await self.find(DEPLOYMENT, "web")
        assert found is not None
        status, wanted = found.get("status") or {}, found["spec"]["replicas"]
        counts = [status.get(name, 0) for name in ("replicas", "updatedReplicas", "availableReplicas")]
        return status.get("observedGeneration") == found["metadata"]["generation"] and counts == [wanted] * 3

    async def replica_sets(self) -> dict[str, int]:
        """Return the wanted replicas of every ReplicaSet by image."""
        return {
            r["spec"]["template"]["spec"]["containers"][0]["image"]: r["spec"]["replicas"]
            for r in await self.list(REPLICA_SET, "default")
        }

    async def ready_status(self, node: str) -> str:
        found = await self.find(NODE, node)
        assert found is not None
        return next((c["status"] for c in found["status"]["conditions"] if c["type"] == "Ready"), "")

    async def taints(self, node: str) -> set[tuple[str, str]]:
        found = await self.find(NODE, node)
        assert found is not None
        return {(t["key"].rpartition("/")[2], t["effect"]) for t in found["spec"].get("taints") or []}

    async def holder(self, lease: str) -> str:
        found = await self.find(LEASE, lease, "kube-system")
        return found["spec"]["holderIdentity"].partition("_")[0] if found else ""


def _logging_crashes(serve: Program, config: object) -> Program:
    """Log a crash of the component instead of failing the test. Nothing restarts it."""

    async def main(host: Any, *, task_status: Any) -> None:
        try:
            await serve(host, config, task_status=task_status)
        except* Exception as crash:  # noqa: BLE001  (tests crash components on purpose)
            host.log("crashed", error=repr(crash.exceptions))

    return main


def pod(name: str, *, cpu: str | None = None, **spec: Any) -> Object:
    container: Object = {"name": "c", "image": "pause:1"}
    if cpu is not None:
        container["resources"] = {"requests": {"cpu": cpu}}
    return {"metadata": {"name": name, "namespace": "default"}, "spec": {"containers": [container], **spec}}


def deployment(name: str, replicas: int, image: str = "pause:1", **spec: Any) -> Object:
    template = {
        "metadata": {"labels": {"app": name}},
        "spec": {"containers": [{"name": "c", "image": image}], **spec.pop("pod", {})},
    }
    return {
        "metadata": {"name": name, "namespace": "default"},
        "spec": {
            "replicas": replicas,
            "selector": {"matchLabels": {"app": name}},
            "template": template,
            **spec,
        },
    }
