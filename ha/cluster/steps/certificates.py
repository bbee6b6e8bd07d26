"""The step renew-certificates: ``kubeadm certs renew all``, and the restarts that kubeadm then asks for.

All files are renewed first. etcd and the API servers reload theirs, so a member that restarts can join the others. The
controller-manager and the scheduler read their kubeconfig only at their start. The restarts go node by node, and keep
the quorum of a cluster that still works.
"""

from __future__ import annotations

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

_RESTARTED = (("etcd",), ("kube-apiserver",), ("kube-controller-manager", "kube-scheduler"))
"""Each group needs the one before it."""


async def renew_certificates(cluster: Cluster, call: StepCall) -> Evidence:
    """A node that is off gets new files too, and uses them when it boots."""
    nodes = [node for node in call.nodes if node in cluster.plan.certificates.renewable]
    if not nodes:
        raise StepFailedError(f"kubeadm manages no certificate on {', '.join(call.nodes)}")
    started_s, expires_at = call.log.now_s(), cluster.expiry.renew(nodes)
    restarted = []
    for node in nodes:
        for group in _RESTARTED if cluster.is_on(node) else ():
            components = [one for one in group if one in cluster.nodes[node].components]
            for component in components:
                async with cluster.stopped([node], component):
                    restarted.append(f"{node}/{component}")
            await poll_ready(partial(_problems, cluster, call, node, components), inf, call.waiting)
        cluster.expiry.mark_renewed(node)
    evidence = {"expires": f"{datetime.fromtimestamp(expires_at, UTC):%Y-%m-%dT%H:%M:%SZ}", "restarted": restarted}
    cluster.expiry.record_renewal(call.log, started_s, evidence, filter(cluster.is_on, cluster.nodes))
    return evidence


async def _problems(cluster: Cluster, call: StepCall, node: str, components: list[str]) -> list[str]:
    """Describe the components that do not yet serve an ordinary client, which checks the expiry."""
    plan = cluster.plan
    for component in components:
        server = Address(plan.addresses[node], METRICS[component])
        if error := await handshake_error(call.host, server, plan.certificates.admin[server.port]):
            return [f"{component} on {node} does not serve with a valid certificate: {error}"]
    return (
        await cluster.unready(call.host, [node]) if components[-1:] != ["etcd"] or node not in plan.api_servers else []
    )
