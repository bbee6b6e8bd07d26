"""kube-scheduler: assigns pending Pods to nodes. One instance is active."""

from __future__ import annotations

from functools import partial

import trio

from ha.model.controlplane.candidate import CandidateConfig, run_candidate
from ha.model.controlplane.scheduler.scheduler import Scheduler
from ha.world import Host

__all__ = ["LEASE_NAME", "Config", "serve"]

LEASE_NAME = "kube-scheduler"


class Config(CandidateConfig, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int = 10259


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run until cancelled. Started when the health endpoint listens. Raises LostLeaseError."""
    make = partial(Scheduler, host=host)
    await run_candidate(host, config, LEASE_NAME, "default-scheduler", make, task_status=task_status)
