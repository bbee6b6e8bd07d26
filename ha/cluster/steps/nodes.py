"""The steps that add and remove control-plane nodes, as ``kubeadm join --control-plane`` and ``kubeadm reset`` do."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from ha.cluster.membership import without_machine
from ha.cluster.steps.control_planes import set_backends, start_control_plane, wait_api
from ha.cluster.steps.members import join, promote, remove
from ha.cluster.steps.operator import current_members, describe
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import NODE
from ha.system import StepCall, StepFailedError
from ha.world import Evidence, NotAttestedError

if TYPE_CHECKING:
    from ha.cluster.cluster import Cluster


async def add_control_plane(cluster: Cluster, call: StepCall) -> Evidence:
    """With stacked etcd, the member joins as a learner and is promoted before the API server starts."""
    for node in call.nodes:
        if node in cluster.lost:
            raise StepFailedError(f"{node} is lost: use a new machine")
        members, plan = await current_members(cluster, call), cluster.plan
        machines = [name for name, role in (plan.roles | plan.spares).items() if role == "control-plane"]
        if node not in (unused := [name for name in machines if name not in plan.api_servers]):
            raise StepFailedError(f"{node} is no unused control-plane machine. Unused: {', '.join(unused) or 'none'}")
        if plan.topology.etcd_role == "control-plane" and not plan.chosen_members and node not in members:
            await join(cluster, call, node, is_learner=True)
        if node in cluster.plan.learners:
            await promote(cluster, call, node)
        await start_control_plane(cluster, call, node)
    return {"members": describe(cluster.members), "backends": list(cluster.plan.backends)}


async def remove_control_plane(cluster: Cluster, call: StepCall) -> Evidence:
    """Remove the backends first, so that clients leave. Then remove the member, the machine and its Node."""
    plan = cluster.plan
    if unknown := [node for node in call.nodes if plan.roles.get(node) != "control-plane"]:
        known = ", ".join(plan.role("control-plane"))
        raise StepFailedError(f"{unknown[0]} is no control-plane node. These are: {known}")
    remaining = [node for node in plan.backends if node not in call.nodes]
    if not remaining or plan.endpoint in [plan.api_servers.get(node) for node in call.nodes]:
        raise StepFailedError("the control-plane endpoint would have no API server left")
    await set_backends(cluster, call, remaining)
    for node in call.nodes:
        if node in await current_members(cluster, call):
            try:
                await remove(cluster, call, node)
            except StepFailedError:
                await cluster.reconfigure(replace(cluster.plan, unbalanced=plan.unbalanced))
                raise
        has_power = node not in cluster.lost and not cluster.is_off_by_fault(node)
        await cluster.switch_off(node)
        await cluster.reconfigure(without_machine(cluster.plan, node))
        if has_power:
            with suppress(NotAttestedError):  # the disk is empty already
                await cluster.world.wipe(node)
    for node in call.nodes:
        await wait_api(cluster, call, partial(_delete_node, node))
    return {"members": describe(cluster.members), "backends": list(cluster.plan.backends)}


async def _delete_node(node: str, client: KubeClient) -> str:
    with Tolerating("NotFound"):
        await client.delete(NODE, node)
    return ""
