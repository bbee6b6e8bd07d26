"""Drains a Deployment again and again: tries to evict all its Pods at once, while the budget allows only one eviction.

It records no operations. The observer of the cluster sees the evicted Pods, and `ha.check.pods` counts the others.
"""

from __future__ import annotations

from functools import partial

import trio

import ha
from ha.cluster.workloads.deployment import manifest
from ha.cluster.workloads.pods import PodWorkload
from ha.concurrency import background, gather
from ha.model.kube.kinds import DEPLOYMENT, POD_DISRUPTION_BUDGET
from ha.workload.pacing import Arrivals

_PROBE = {"tcpSocket": {"port": 9376}, "initialDelaySeconds": 1, "periodSeconds": 1}
"""A new Pod is unready for a second, so that a fast replacement cannot hide an exceeded budget."""


class Eviction(PodWorkload):
    async def set_up(self) -> None:
        await self._api.set_up(self._deploy)

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        async with background(partial(self._drain, arrivals, until)):
            await until.wait()

    async def _deploy(self) -> None:
        name, replicas = self._context.name, self._context.spec.replicas
        deployment = manifest(name, replicas, f"ha/serve-hostname:{ha.__version__}")
        deployment["spec"]["template"]["spec"]["containers"][0]["readinessProbe"] = _PROBE
        budget = {"selector": deployment["spec"]["selector"], "minAvailable": replicas - 1}
        await self._api.create(POD_DISRUPTION_BUDGET, {"metadata": deployment["metadata"], "spec": budget})
        await self._api.create(DEPLOYMENT, deployment)
        await self._api.wait_ready(name, replicas)

    async def _drain(self, arrivals: Arrivals, until: trio.Event) -> None:
        while await arrivals.wait(until):
            await gather(self._api.try_evict, await self._api.wait_ready(self._context.name, 1))
