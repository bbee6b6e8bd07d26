"""What ``ha up`` adds for the users of a Kubernetes cluster: the metrics API, a kubeconfig, and addresses."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from msgspec.structs import asdict

from ha.cluster import metrics_api
from ha.cluster.cluster import Cluster
from ha.cluster.cluster_state import ClusterState
from ha.cluster.kubeconfig import kubeconfig
from ha.cluster.plan import Plan
from ha.cluster.ports import API_SERVER
from ha.cluster.prometheus import prometheus_config
from ha.history.result import NodeRecord
from ha.system import Running
from ha.system.state import SystemState
from ha.world import Host


async def describe(cluster: Running, host: Host, state: SystemState, on_wait: Callable[[str], None]) -> ClusterState:
    """See `ha.experiment.keep.Describe`."""
    assert isinstance(cluster, Cluster)
    if not state.ready_s:
        await metrics_api.install(host, cluster.plan, on_wait)
    outside, topology = cluster.plan.with_addresses(cluster.world.outside), state.shape
    directory = Path(state.directory)
    config = directory / "kubeconfig"
    if outside.endpoint is not None:
        config.touch(mode=0o600)
        config.write_text(kubeconfig(outside, state.name), encoding="utf-8")
    (directory / "prometheus.yaml").write_text(prometheus_config(outside), encoding="utf-8")
    members = {node: str(address) for node, address in outside.members.items()}
    api_servers = {node: str(address) for node, address in outside.api_servers.items()}
    addresses = {node.name: node.address for node in state.nodes} | members | api_servers
    addresses |= {node: f"{addresses[node]}:{API_SERVER}" for node in outside.role("load-balancer")}
    return ClusterState(
        **asdict(state) | {"addresses": addresses},
        etcd=topology.etcd.topology,
        engine=topology.etcd.engine,
        timings=topology.timings_name,
        endpoint=str(outside.endpoint) if outside.endpoint else None,
        kubeconfig=str(config) if outside.endpoint else None,
        members=members,
        learners=list(outside.learners),
        removed=[node.name for node in state.nodes if _is_removed(outside, node)],
        api_servers=api_servers,
        balancer_stats=str(outside.balancer_stats) if outside.balancer_stats else None,
        tls=dict(cluster.credentials),
    )


def _is_removed(plan: Plan, node: NodeRecord) -> bool:
    return node.name not in (plan.members if node.role == "etcd" else plan.roles)
