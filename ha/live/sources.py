"""Observes a cluster that stays up, as long as a page is open: its components, and light clients.

The clients are those of experiments, at a few requests per second. They measure what users of the cluster notice.
Right after a fault they send more, because a failover can be shorter than the pause between two requests.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import partial
from math import inf

import trio

from ha.cluster.cluster import Cluster
from ha.cluster.observer import Observer
from ha.cluster.plan import Plan
from ha.concurrency import background
from ha.experiment.manual_faults import ManualFaults
from ha.history import Event, LeaderClaim, NodeReady, Operation
from ha.live.observations import Observations
from ha.spec import Topology, Workload
from ha.spec.custom.system import SystemSpec
from ha.system import EventLog, Running
from ha.system.state import ProbedNode
from ha.workload import Arrivals, LoadGenerator, NotSetUpError
from ha.world import Host

_POLL_S, _CALM_POLL_S = 0.1, 1.0
_POLL_SHARE = 0.4
"""Between these limits, the pause between polls is this share of the time since a fault was injected or undone."""
_SYSTEM_POLL_S = 0.25
"""For a user's system, whose probes may each start a process."""
_PROBE_LIMIT_S = 15.0
_BURST_S, _BURST_FACTOR = 0.5, 5
"""After a fault was injected, clients multiply their rate for this time."""
_API_CLIENTS = (
    Workload(type="register", clients=16, rate_per_s=6, keys=32),
    Workload(type="cached-read", clients=4, rate_per_s=2),
    Workload(type="service", clients=4, rate_per_s=2, replicas=4),
)
_STORE_CLIENTS = (Workload(type="store", clients=6, rate_per_s=6, keys=4),)


class _AdaptiveObserver(Observer):
    """Polls often only when something happens."""

    def __init__(
        self, host: Host, plan: Plan, faults: ManualFaults, *, emit: Callable[[Event], None], now_s: Callable[[], float]
    ) -> None:
        super().__init__(host, plan, emit=emit, now_s=now_s, poll_s=_POLL_S)
        self._faults = faults

    async def pause(self) -> None:
        since_s = trio.current_time() - self._faults.changed_at
        with trio.move_on_after(min(max(_POLL_S, _POLL_SHARE * since_s), _CALM_POLL_S)):
            await self._faults.changes.park()


class _AdaptiveArrivals(Arrivals):
    """Raises the request rate right after a fault. A request is skipped if no client is free."""

    def __init__(self, faults: ManualFaults, rate_per_s: float | None) -> None:
        super().__init__(rate_per_s)
        self._faults = faults
        self._next = trio.Lock()

    async def wait(self, until: trio.Event) -> bool:
        assert self.rate_per_s is not None
        async with self._next:
            factor = _BURST_FACTOR if trio.current_time() < self._faults.injected_at + _BURST_S else 1
            with trio.move_on_after(1 / (factor * self.rate_per_s)):
                await self._faults.changes.park()
        return not until.is_set()


async def observe(
    host: Host,
    running: Running,
    topology: Topology,
    faults: ManualFaults,
    seen: Observations,
    now_s: Callable[[], float],
) -> None:
    """Observe until cancelled."""
    # The clients of a user's system accept calls only from the host of the load.
    load = nullcontext(host) if topology.system is None else faults.world.client("load", is_load=True)
    async with load as load_host, trio.open_nursery() as nursery:
        if isinstance(running, Cluster):
            observer = _AdaptiveObserver(host, running.plan, faults, emit=seen.event, now_s=now_s)
            nursery.start_soon(running.run_observer, observer, host, EventLog(seen.event, now_s))
        else:
            nursery.start_soon(running.observe, host, EventLog(seen.event, now_s), _SYSTEM_POLL_S)
        while True:
            try:
                await _run_clients(load_host, running, topology, faults, seen, now_s)
            except NotSetUpError as error:
                host.log("the cluster does not serve the clients of the live view", error=str(error))
                if topology.system is not None:  # the cause may be in the user's file
                    seen.note(now_s(), f"The clients cannot start: {error}")
                    await trio.sleep(_CALM_POLL_S)


async def probe(host: Host, running: Running, system: SystemSpec, seen: Observations) -> list[ProbedNode]:
    """Observe a user's system until every probe has a result."""
    readiness: dict[str, NodeReady] = {}
    claims: dict[str, bool | None] = {}
    roles = system.node_roles
    candidates = {node for node, role in roles.items() if system.roles[role].leader is not None}
    is_complete = trio.Event()

    def record(event: Event) -> None:
        if isinstance(event, NodeReady):
            readiness[event.node] = event
        elif isinstance(event, LeaderClaim):
            claims[event.node] = event.leads
        if readiness.keys() == roles.keys() and claims.keys() >= candidates:
            is_complete.set()

    async with background(partial(running.observe, host, EventLog(record, trio.current_time), _SYSTEM_POLL_S)):
        with trio.move_on_after(_PROBE_LIMIT_S):
            await is_complete.wait()
    return [
        ProbedNode(
            name=node,
            role=role,
            ready=readiness[node].ready if node in readiness else None,
            reason=readiness[node].reason if node in readiness else "",
            leads=claims.get(node),
            faults=[fault.fault for fault in seen.faults_in_force if node in fault.nodes],
        )
        for node, role in roles.items()
    ]


def _light_clients(topology: Topology) -> Sequence[Workload]:
    if topology.system is not None:
        return [Workload(type=kind, clients=9, rate_per_s=8) for kind in topology.system.workload_types]
    return _STORE_CLIENTS if topology.store_alone else _API_CLIENTS


async def _run_clients(
    host: Host,
    running: Running,
    topology: Topology,
    faults: ManualFaults,
    seen: Observations,
    now_s: Callable[[], float],
) -> None:
    """Run the clients until a rollback, which may remove their objects. Raises NotSetUpError if they cannot start."""
    begin_s, rollback_count = inf, seen.rollback_count

    def record(operation: Operation) -> None:
        if operation.invoked_s >= begin_s:  # requests that failed before kube-proxy knew the Service are no outage
            seen.operation(operation)

    load = LoadGenerator(
        _light_clients(topology),
        running.driver,
        host=host,
        record=record,
        record_watch=lambda _: None,
        now_s=now_s,
        timeout_s=topology.timings.client_timeout if topology.system is None else topology.system.client.timeout_s,
    )
    await load.set_up()
    begin_s = now_s()
    seen.outstanding = lambda: load.outstanding
    async with load.running(partial(_AdaptiveArrivals, faults)):
        while seen.rollback_count == rollback_count or seen.running_step is not None:
            await faults.changes.park()
