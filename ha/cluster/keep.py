"""``ha up``: brings a cluster up, describes it in a state file, and keeps it until cancelled."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, TypeAlias

import msgspec
import trio

from ha.cluster import metrics_api
from ha.cluster.cluster import Cluster
from ha.cluster.cluster_state import ClusterState
from ha.cluster.kubeconfig import kubeconfig
from ha.cluster.prometheus import prometheus_config
from ha.experiment.manual_faults import PORT, ManualFaults
from ha.spec import Topology
from ha.system import bring_up
from ha.world import Address

if TYPE_CHECKING:
    from ha.experiment.run import OpenWorld


ServePage: TypeAlias = Callable[..., Awaitable[None]]
"""Serves a web page about a cluster until cancelled: see `ha.live.server.serve_page`."""


async def serve_cluster(
    topology: Topology,
    name: str,
    *,
    open_world: OpenWorld,
    directory: Path,
    seed: int,
    pid: int,
    pid_started: str,
    on_wait: Callable[[str], None],
    load_page: Callable[[], ServePage],
) -> None:
    """Bring a cluster up and keep it until cancelled. Writes its files into `directory`: see `ha.cli.local_clusters`.

    `on_wait` is called with the first thing that the cluster still lacks.
    """
    begun = trio.current_time()

    def now_s() -> float:
        return trio.current_time() - begun

    nodes = list(topology.node_roles)
    state_file = directory / "cluster.json"
    async with open_world(nodes=nodes, directory=directory, seed=seed, network=topology.network) as world:
        cluster = Cluster.deploy(world, topology, name, None)

        def wait(missing: str) -> None:
            on_wait(missing)
            load_page()  # takes a while the first time, so do it while the nodes boot

        async with bring_up(cluster, "up", on_wait=wait) as host, trio.open_nursery() as nursery:
            await metrics_api.install(host, cluster.plan, on_wait)
            outside = cluster.plan.with_addresses(world.outside)
            config = directory / "kubeconfig"
            if outside.endpoint is not None:
                config.touch(mode=0o600)
                config.write_text(kubeconfig(outside, name), encoding="utf-8")
            (directory / "prometheus.yaml").write_text(prometheus_config(outside), encoding="utf-8")
            faults = ManualFaults(cluster, host, now_s)
            listener = await host.net.listen(PORT)
            page = await nursery.start(
                partial(load_page(), host, cluster.plan, faults, name=name, directory=directory, now_s=now_s)
            )
            state = ClusterState(
                name=name,
                pid=pid,
                pid_started=pid_started,
                topology=topology.name,
                etcd=topology.etcd.topology,
                engine=topology.etcd.engine,
                timings=topology.timings_name,
                endpoint=str(outside.endpoint) if outside.endpoint else None,
                kubeconfig=str(config) if outside.endpoint else None,
                directory=str(directory),
                ready_s=round(now_s(), 3),
                nodes=outside.records(),
                members={node: str(address) for node, address in outside.members.items()},
                api_servers={node: str(address) for node, address in outside.api_servers.items()},
                balancer_stats=str(outside.balancer_stats) if outside.balancer_stats else None,
                chaos=str(Address(host.address, PORT)),
                token=faults.token,
                page=page,
                tls=dict(cluster.credentials),
                shape=topology,
            )
            try:
                _publish(state_file, state)
                await faults.serve(listener, topology)
            finally:
                state_file.unlink(missing_ok=True)


def _publish(path: Path, state: ClusterState) -> None:
    draft = path.with_suffix(".tmp")
    draft.touch(mode=0o600)  # it contains the token
    draft.write_bytes(msgspec.json.format(msgspec.json.encode(state)))
    draft.replace(path)
