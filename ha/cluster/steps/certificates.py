"""The step renew-certificates: ``kubeadm certs renew all``, and the restarts that kubeadm then asks for.

All files are renewed first. etcd and the API servers reload theirs, so a member that restarts can join the others. The
controller-manager and the scheduler read their kubeconfig only at their start. The restarts go node by node, and keep
the quorum of a cluster that still works.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from functools import partial
from math import inf
from typing import TYPE_CHECKING

from ha.cluster.expiry import handshake_error
from ha.cluster.ports import METRICS
from ha.system import StepCall, StepFailedError, poll_ready
from ha.world import Address, Evidence

if TYPE_CHECKING:
    from ha.cluster.cluster import Cluster

_RESTARTED = ("kube-scheduler", "kube-controller-manager", "kube-apiserver", "etcd")


async def renew_certificates(cluster: Cluster, call: StepCall) -> Evidence:
    """A node that is off gets new files too, and uses them when it boots."""
    nodes = [node for node in call.nodes if node in cluster.plan.certificates.renewable]
    if not nodes:
        raise StepFailedError(f"kubeadm manages no certificate on {', '.join(call.nodes)}")
    started_s, expires_at = call.log.now_s(), cluster.expiry.renew(nodes)
    restarted = []
    for node in nodes:
        if cluster.is_on(node):
            components = [one for one in _RESTARTED if one in cluster.nodes[node].components]
            await _restart(cluster, call, node, components)
            restarted += [f"{node}/{component}" for component in components]
        cluster.expiry.mark_renewed(node)
    evidence = {"expires": f"{datetime.fromtimestamp(expires_at, UTC):%Y-%m-%dT%H:%M:%SZ}", "restarted": restarted}
    cluster.expiry.record_renewal(call.log, started_s, evidence, filter(cluster.is_on, cluster.nodes))
    return evidence


async def _restart(cluster: Cluster, call: StepCall, node: str, components: Sequence[str]) -> None:
    """Stop components in their order, and start them in reverse. So none runs without the server that it needs."""
    if components:
        async with cluster.stopped([node], components[0]):
            await _restart(cluster, call, node, components[1:])
        await poll_ready(partial(_problems, cluster, call, node, components[0]), inf, call.waiting)


async def _problems(cluster: Cluster, call: StepCall, node: str, component: str) -> list[str]:
    """Describe why a component does not yet serve an ordinary client, which checks the expiry."""
    plan = cluster.plan
    server = Address(plan.addresses[node], METRICS[component])
    if error := await handshake_error(call.host, server, plan.certificates.admin[server.port]):
        return [f"{component} on {node} does not serve with a valid certificate: {error}"]
    is_last_server = component == ("kube-apiserver" if node in plan.api_servers else "etcd")
    return await cluster.unready(call.host, [node]) if is_last_server else []
