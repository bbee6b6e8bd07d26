"""The steps that only Kubernetes has. Each returns its evidence when it has observed its effect."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING

from ha.cluster.steps import store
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
}
