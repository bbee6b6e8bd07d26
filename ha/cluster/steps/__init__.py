"""The steps that only Kubernetes has. Each returns its evidence when it has observed its effect."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING

from ha.cluster.steps import certificates, members, nodes, store
from ha.system import StepCall
from ha.world import Evidence

if TYPE_CHECKING:
    from ha.cluster.cluster import Cluster

STEPS: Mapping[str, Callable[[Cluster, StepCall], Awaitable[Evidence]]] = {
    "save-snapshot": store.save_snapshot,
    "restore-snapshot": store.restore_snapshot,
    "fill-store": store.fill_store,
    "compact": store.compact,
    "defragment": store.defragment,
    "disarm-alarm": store.disarm_alarm,
    "add-member": members.add_member,
    "promote-member": members.promote_member,
    "remove-member": members.remove_member,
    "move-leader": members.move_leader,
    "force-new-cluster": members.force_new_cluster,
    "use-members": members.use_members,
    "change-binary": members.change_binary,
    "add-control-plane": nodes.add_control_plane,
    "remove-control-plane": nodes.remove_control_plane,
    "renew-certificates": certificates.renew_certificates,
}
