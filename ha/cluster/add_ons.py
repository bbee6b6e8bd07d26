"""What kubeadm and an administrator add to a real control plane once its API serves. Ours has all that built in."""

from __future__ import annotations

from typing import TYPE_CHECKING

from ha.cluster.manifests import PROXY_DAEMON_SET
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import Tolerating
from ha.model.kube.kinds import CLUSTER_ROLE, CLUSTER_ROLE_BINDING, DAEMON_SET, NODE, STORAGE_CLASS, Kind, Object
from ha.model.kube.volumes import STANDARD_CLASS

if TYPE_CHECKING:
    from ha.cluster.plan import Plan

_NODE_VOLUMES = "ha:node-volumes"
_NODE_VOLUMES_ROLE = {  # our kubelet creates and removes the directories of volumes itself
    "metadata": {"name": _NODE_VOLUMES},
    "rules": [{"apiGroups": [""], "resources": ["persistentvolumes"], "verbs": ["get", "list", "watch", "patch"]}],
}
_NODE_VOLUMES_BINDING = {
    "metadata": {"name": _NODE_VOLUMES},
    "subjects": [{"kind": "Group", "name": "system:nodes"}],
    "roleRef": {"kind": "ClusterRole", "name": _NODE_VOLUMES},
}


async def install(client: KubeClient, plan: Plan) -> None:
    """Create what is missing, and label the control planes. Raises ApiError and HttpError; call it again then."""
    await _create(client, CLUSTER_ROLE, _NODE_VOLUMES_ROLE, None)
    await _create(client, CLUSTER_ROLE_BINDING, _NODE_VOLUMES_BINDING, None)
    await _create(client, STORAGE_CLASS, STANDARD_CLASS, None)
    await _create(client, DAEMON_SET, PROXY_DAEMON_SET, "kube-system")
    for node in plan.role("control-plane"):  # NodeRestriction forbids a kubelet these labels
        await client.patch(NODE, node, None, {"metadata": {"labels": plan.control_plane_labels}})


async def _create(client: KubeClient, kind: Kind, manifest: Object, namespace: str | None) -> None:
    with Tolerating(409):
        await client.create(kind, manifest, namespace)
