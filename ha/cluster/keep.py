"""``ha up``: brings a cluster up, describes it in a state file, and keeps it until cancelled."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

import msgspec
import trio

from ha.cluster.certificates import issue_certificates
from ha.cluster.cluster import Cluster
from ha.cluster.cluster_state import ClusterState
from ha.cluster.kubeconfig import kubeconfig
from ha.cluster.plan import Plan, plan
from ha.cluster.prometheus import prometheus_config
from ha.experiment.manual_faults import PORT, ManualFaults
from ha.spec import Topology
from ha.world import Address, Host, World

if TYPE_CHECKING:
    from ha.experiment.run import OpenWorld

_READY_LIMIT_S = 60.0


class ServePage(Protocol):
    """Serves a web page about a cluster until cancelled. Reports its address when it is ready."""

    async def __call__(
        self,
        host: Host,
        plan: Plan,
        faults: ManualFaults,
        *,
        name: str,
        directory: Path,
        now_s: Callable[[], float],
        task_status: trio.TaskStatus[str],
    ) -> None: ...


async def keep(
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
        layout = _plan(world, topology, name)
        cluster = Cluster(world, layout)
        async with trio.open_nursery() as nursery:
            await nursery.start(cluster.supervise)
            await cluster.boot_all()
            serve_page = load_page()  # while the nodes boot
            async with world.client("up", layout.certificates.admin) as host:
                await cluster.wait_ready(host, timeout_s=_READY_LIMIT_S, on_wait=on_wait)
                outside = layout.with_addresses(world.outside)
                config = directory / "kubeconfig"
                if layout.endpoint is not None:
                    config.touch(mode=0o600)
                    config.write_text(kubeconfig(outside, name), encoding="utf-8")
                (directory / "prometheus.yaml").write_text(prometheus_config(outside), encoding="utf-8")
                faults = ManualFaults(cluster, host, now_s)
                listener = await host.net.listen(PORT)
                page = await nursery.start(
                    partial(serve_page, host, layout, faults, name=name, directory=directory, now_s=now_s)
                )
                state = ClusterState(
                    name=name,
                    pid=pid,
                    pid_started=pid_started,
                    topology=topology.name,
                    etcd=topology.etcd.topology,
                    engine=topology.etcd.engine,
                    timings=topology.timings_name,
                    endpoint=str(outside.endpoint) if layout.endpoint else None,
                    kubeconfig=str(config) if layout.endpoint else None,
                    directory=str(directory),
                    ready_s=round(now_s(), 3),
                    nodes=outside.records(),
                    members={node: str(address) for node, address in outside.members.items()},
                    api_servers={node: str(address) for node, address in outside.api_servers.items()},
                    balancer_stats=str(outside.balancer_stats) if layout.balancer_stats else None,
                    chaos=str(Address(host.address, PORT)),
                    token=faults.token,
                    page=page,
                    tls=layout.certificates.admin,
                    shape=topology,
                )
                try:
                    _publish(state_file, state)
                    await faults.serve(listener)
                finally:
                    state_file.unlink(missing_ok=True)


def _plan(world: World, topology: Topology, name: str) -> Plan:
    """Plan a cluster into which ``ha chaos`` may inject any fault."""
    return plan(
        topology,
        {node: world.address(node) for node in topology.node_roles},
        cluster_token=f"ha-{name}",
        certificates=issue_certificates(world, topology),
        member_link_faults=True,
        disk_faults=True,
    )


def _publish(path: Path, state: ClusterState) -> None:
    draft = path.with_suffix(".tmp")
    draft.touch(mode=0o600)  # it contains the token
    draft.write_bytes(msgspec.json.format(msgspec.json.encode(state)))
    draft.replace(path)
