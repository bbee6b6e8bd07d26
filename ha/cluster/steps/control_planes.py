"""Starts the control plane on a node and makes it a backend of the load balancer, or takes it out.

A load balancer reads its backends at its start. So a change restarts it, and its clients connect again.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Collection
from contextlib import aclosing
from typing import TYPE_CHECKING

from msgspec.structs import replace

from ha.cluster.membership import with_api_server
from ha.cluster.steps.operator import QUERY_TIMEOUT_S, wait_api_server, wait_until
from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import NODE
from ha.system import StepCall

if TYPE_CHECKING:
    from ha.cluster.cluster import Cluster


async def start_control_plane(cluster: Cluster, call: StepCall, node: str) -> None:
    """Wait until the API server and the Node are ready. Only then does the load balancer get the backend."""

    async def node_problem(client: KubeClient) -> str:
        labels = {"metadata": {"labels": cluster.plan.control_plane_labels}}  # NodeRestriction forbids them a kubelet
        is_ready = condition_status(await client.patch(NODE, node, None, labels), "Ready") == "True"
        return "" if is_ready else f"Node {node} is not Ready"

    await cluster.reconfigure(with_api_server(cluster.plan, node))
    if not cluster.is_on(node):
        await cluster.switch_on(node)
    await wait_api_server(cluster, call, node)
    await wait_api(cluster, call, node_problem)
    await set_backends(cluster, call, [*cluster.plan.backends, node])


async def set_backends(cluster: Cluster, call: StepCall, nodes: Collection[str]) -> None:
    """Give the load balancers these API servers, and wait until they use those that are ready."""
    plan = cluster.plan
    await cluster.reconfigure(replace(plan, unbalanced=tuple(node for node in plan.api_servers if node not in nodes)))

    async def problem() -> str:
        ready = [node for node in nodes if cluster.is_on(node) and not await cluster.unready(call.host, [node])]
        return "; ".join(await cluster.ejected(call.host, ready))

    await wait_until(call, problem)


async def wait_api(cluster: Cluster, call: StepCall, problem: Callable[[KubeClient], Awaitable[str]]) -> None:
    """Call `problem` with a client of the control-plane endpoint, until it returns an empty string."""
    assert cluster.plan.endpoint is not None, "ha.spec rejects the step without a control plane"
    client = KubeClient(call.host.net, cluster.plan.endpoint, user_agent="ha", timeout_s=5 * QUERY_TIMEOUT_S)

    async def attempt() -> str:
        try:
            return await problem(client)
        except (HttpError, ApiError) as error:
            return f"the control-plane endpoint: {error}"

    async with aclosing(client):
        await wait_until(call, attempt)
