"""The rig of the controllers: chores without faults, so each step must finish within seconds.

In a cluster, a new leader reconciles every object, which hides a change that a controller has missed. Here it takes
over only at the end, and must find nothing to do. The rig has no scheduler and no kubelet.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any, NamedTuple

import trio

from ha.cluster.workloads.chore_steps import NAMESPACE_PREFIX, chores, matches
from ha.cluster.workloads.chores import Chore
from ha.concurrency import background, gather
from ha.model.controlplane import apiserver, controller_manager
from ha.model.etcd.api import RangeRequest, RangeResult
from ha.model.kube.client import KubeClient, Watch, WatchEvent
from ha.model.kube.events import EventRecorder
from ha.model.kube.kinds import NODE, Kind, Object
from ha.model.kube.meta import timestamp
from ha.model.kube.volumes import PROVISIONER
from ha.selftest.rigs.api import API_SERVER, api_server
from ha.selftest.rigs.base import Network, Rig
from ha.selftest.rigs.store import FakeEtcd
from ha.world import Random

_NEED_KUBELET = ("volumes", "endpoints")
_STEP_S, _LAG_MAX_S = 3.0, 0.004
_RECHECK_S = 10.0
"""The controller of tokens does not watch ServiceAccounts, but polls."""
_CONFIG = controller_manager.Config(
    name="rig",
    api_server=str(API_SERVER),
    node_monitor_grace_s=40.0,
    node_eviction_rate_per_s=0.1,
    job_backoff_s=1.0,
)


class _LaggingClient(KubeClient):
    """A client whose watches each have a random delay."""

    random: Random

    @asynccontextmanager
    async def watch(self, *arguments: Any, **options: Any) -> AsyncIterator[Any]:  # noqa: ANN401  (passed on)
        lag_s = self.random.uniform(0.0, _LAG_MAX_S)
        async with super().watch(*arguments, **options) as events:
            yield _LateEvents(events, lag_s)


class _LateEvents(NamedTuple):
    events: Watch
    lag_s: float

    def __aiter__(self) -> _LateEvents:
        return self

    async def __anext__(self) -> WatchEvent:
        event = await anext(self.events)
        await trio.sleep(self.lag_s)
        return event


class _Events(EventRecorder):
    """Counts Events by namespace and reason, and sends none."""

    counts: Counter[tuple[str, str]]

    def record(self, kind: Kind, obj: Object, reason: str, message: str, **_: object) -> None:  # noqa: ARG002
        self.counts[obj["metadata"].get("namespace", ""), reason] += 1


async def run_controllers(rig: Rig) -> None:
    net, store = Network(), FakeEtcd()
    host, client = rig.host("controllers", net), KubeClient(net, API_SERVER, user_agent="rig", timeout_s=10.0)
    own = chores(Path(__file__).with_name("chores.yaml"))
    last = {"nodes": own["nodes"]}  # other chores count the nodes
    first = {name: steps for name, steps in (chores() | own).items() if name not in (*_NEED_KUBELET, *last)}

    lagging, events = _LaggingClient(net, API_SERVER, user_agent="rig", timeout_s=10.0), _Events(client, "", host=host)
    lagging.random, events.counts = rig.random, Counter()

    async def lead() -> None:
        manager = controller_manager.make_manager(lagging, events, _CONFIG, host=host)
        async with background(manager.run):
            await manager.lead()

    async def finish(name: str, steps: list[Object]) -> None:
        variables = {"node": "a", "nodes": 1, "provisioner": PROVISIONER, "now": timestamp(host.wall_clock())}
        prompt = [{**step, "resync_s": _RECHECK_S * (name == "token")} for step in steps if "events" not in step]
        chore = Chore(client, name, prompt, {"namespace": NAMESPACE_PREFIX + name, **variables})
        await chore.advance(trio.Event(), _STEP_S)
        end = chore.end(trio.current_time())
        rig.require(end.outcome == "done", f"{name} stops at step {end.step}: {end.problem}")
        for reason, expected in steps[-1].get("events", {}).items():
            count = events.counts[NAMESPACE_PREFIX + name, reason] + events.counts["", reason]
            rig.require(matches(expected, count), f"{name} has {count} Events {reason}, expected {expected}")

    async def finish_all(scripts: Mapping[str, list[Object]]) -> None:
        await gather(lambda name: finish(name, scripts[name]), scripts)

    config = apiserver.Config(name="rig", etcd=[], store_probe_period_s=5.0, store_probe_window_s=15.0)
    async with api_server(rig, net, store, config):
        ready = {"conditions": [{"type": "Ready", "status": "True"}]}
        await client.create(
            NODE, {"metadata": {"name": "a", "labels": {"kubernetes.io/hostname": "a"}}, "status": ready}
        )
        async with background(lead):
            await finish_all(first)
            await trio.sleep(_STEP_S)
        revision = store.machine.store.revision
        async with background(lead):
            await trio.sleep(1.0)
            newer = store.machine.store.range(RangeRequest(b"\0", b"\0", min_mod_revision=revision + 1))
            changed = [kv.key.decode() for kv in newer.kvs] if isinstance(newer, RangeResult) else []
            rig.require(store.machine.store.revision == revision, f"a new leader changes or deletes objects: {changed}")
            await finish_all(last)
