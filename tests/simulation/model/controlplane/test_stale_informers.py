"""Controllers and schedulers with lagging informers or lost requests."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator
from contextlib import aclosing, asynccontextmanager
from typing import Any

import trio

from ha.http import ConnectionLost
from ha.model.controlplane.controller_manager import Config, make_manager
from ha.model.controlplane.scheduler.scheduler import Scheduler
from ha.model.kube.client import KubeClient, WatchEvent
from ha.model.kube.events import EventRecorder
from ha.model.kube.kinds import DEPLOYMENT, POD, REPLICA_SET, Kind, Object
from ha.world import Address, with_tls
from tests.simulation.model.controlplane.cluster import Cluster, deployment, pod


class LaggingClient(KubeClient):
    """Delays the watch events of Pods by a second."""

    lag_s = 1.0

    @asynccontextmanager
    async def watch(self, kind: Kind, *args: Any, **settings: Any) -> AsyncIterator[Any]:
        async with super().watch(kind, *args, **settings) as events:
            if kind is not POD:
                yield events
                return
            async with aclosing(self._late(events)) as late:
                yield late

    async def _late(self, events: AsyncIterator[WatchEvent]) -> AsyncIterator[WatchEvent]:
        async for event in events:
            await trio.sleep(self.lag_s)
            yield event


class LossyClient(KubeClient):
    """Loses the first three bindings before they reach the server."""

    lost = 0

    async def bind(self, pod_name: str, namespace: str, node: str, *, uid: str | None = None) -> None:
        if self.lost < 3:
            self.lost += 1
            await trio.lowlevel.checkpoint()
            raise ConnectionLost("lost")
        await super().bind(pod_name, namespace, node, uid=uid)


class SlowClient(KubeClient):
    """Delays the creation of a ReplicaSet, and the response to a patch of one, by a second."""

    async def create(self, kind: Kind, *args: Any, **settings: Any) -> Object:
        if kind is REPLICA_SET:
            await trio.sleep(1)
        return await super().create(kind, *args, **settings)

    async def patch(self, kind: Kind, *args: Any, **settings: Any) -> Object:
        patched = await super().patch(kind, *args, **settings)
        if kind is REPLICA_SET:
            await trio.sleep(1)
        return patched


async def lead_controllers(cluster: Cluster, nursery: trio.Nursery, make: type[KubeClient] = LaggingClient) -> None:
    host = cluster.world.host("cp")
    net = with_tls(host.net, cluster.credentials("cp", "kube-controller-manager"))
    client = make(net, Address.parse(cluster.server), user_agent="test", timeout_s=2.0)
    manager = make_manager(
        client,
        EventRecorder(client, "test", host=host),
        Config(name="cp", api_server=cluster.server),
        host=host,
    )
    nursery.start_soon(manager.run)
    nursery.start_soon(manager.lead)


async def test_a_lagging_informer_causes_no_extra_pods(cluster: Cluster, nursery: trio.Nursery) -> None:
    await lead_controllers(cluster, nursery)
    await cluster.client.create(REPLICA_SET, deployment("web", 3))
    for replicas in (3, 4, 6):
        patch = {"spec": {"replicas": replicas}, "metadata": {"annotations": {"poke": str(replicas)}}}
        await cluster.client.patch(REPLICA_SET, "web", "default", patch)
        for poke in range(5):
            await trio.sleep(0.2)
            again = {"metadata": {"annotations": {"poke": f"{replicas}.{poke}"}}}
            await cluster.client.patch(REPLICA_SET, "web", "default", again)
            assert len(await cluster.pods(active=False)) <= replicas
    await trio.sleep(30)
    assert len(await cluster.pods(active=False)) == 6


async def test_a_lagging_informer_causes_no_extra_deletions(cluster: Cluster, nursery: trio.Nursery) -> None:
    await cluster.boot("n1")
    await cluster.start_scheduler()
    await lead_controllers(cluster, nursery)
    await cluster.client.create(REPLICA_SET, deployment("web", 6))
    await trio.sleep(60)
    assert len(await cluster.pods()) == 6
    await cluster.client.patch(REPLICA_SET, "web", "default", {"spec": {"replicas": 3}})
    for poke in range(20):
        await trio.sleep(0.1)
        again = {"metadata": {"annotations": {"poke": str(poke)}}}
        await cluster.client.patch(REPLICA_SET, "web", "default", again)
        assert len(await cluster.pods()) >= 3
    await trio.sleep(60)
    assert len(await cluster.pods(active=False)) == 3


async def test_a_generation_is_observed_only_after_its_rollout_began(cluster: Cluster, nursery: trio.Nursery) -> None:
    """Clients that wait for a rollout rely on it: `kubectl rollout status` compares the generations."""
    await lead_controllers(cluster, nursery, SlowClient)
    await cluster.client.create(DEPLOYMENT, deployment("web", 1))
    await trio.sleep(1.5)
    template = {"metadata": {"annotations": {"version": "2"}}}
    changed = await cluster.client.patch(DEPLOYMENT, "web", "default", {"spec": {"template": template}})
    generation = changed["metadata"]["generation"]
    for _ in range(100):
        await trio.sleep(0.05)
        shown = await cluster.client.get(DEPLOYMENT, "web", "default")
        if shown.get("status", {}).get("observedGeneration") == generation:
            assert len(await cluster.list(REPLICA_SET)) == 2
            return
    raise AssertionError("the generation was never observed")


async def test_lost_bindings_are_retried_and_use_no_capacity(cluster: Cluster, nursery: trio.Nursery) -> None:
    await cluster.boot("n1", cpu="2")
    host = cluster.world.host("cp")
    net = with_tls(host.net, cluster.credentials("cp", "kube-scheduler"))
    client = LossyClient(net, Address.parse(cluster.server), user_agent="test", timeout_s=2.0)
    scheduler = Scheduler(client, EventRecorder(client, "test", host=host), host=host)
    nursery.start_soon(scheduler.run)
    nursery.start_soon(scheduler.lead)
    for i in range(2):
        await cluster.client.create(POD, pod(f"p{i}", cpu="1"))
    await trio.sleep(15)
    assert Counter((await cluster.nodes_of_pods()).values()) == {"n1": 2}
    assert client.lost == 3
