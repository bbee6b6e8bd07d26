"""Observes a cluster that stays up, as long as a page is open: its components, and light clients.

The clients are those of experiments, at a few requests per second. They measure what users of the cluster notice.
Right after a fault they send more, because a failover can be shorter than the pause between two requests.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from math import inf

import trio

from ha.experiment.manual_faults import ManualFaults
from ha.history import Operation
from ha.live.observations import Observations
from ha.spec import Topology
from ha.system import EventLog, Running
from ha.workload import Arrivals, LoadGenerator, NotSetUpError
from ha.world import Host

_BURST_S, _BURST_FACTOR = 0.5, 5
"""After a fault was injected, clients multiply their rate for this time."""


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
    async with seen.shown.load_host(host, faults.world) as load_host, trio.open_nursery() as nursery:
        nursery.start_soon(seen.shown.observe, host, running, EventLog(seen.event, now_s), faults)
        while True:
            try:
                await _run_clients(load_host, running, topology, faults, seen, now_s)
            except NotSetUpError as error:
                host.log("the cluster does not serve the clients of the live view", error=str(error))
                await seen.shown.before_retry(seen, now_s(), error)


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
        seen.shown.light_workloads(topology),
        running.driver,
        host=host,
        record=record,
        record_watch=lambda _: None,
        now_s=now_s,
        timeout_s=seen.shown.client_timeout_s(topology),
    )
    await load.set_up()
    begin_s = now_s()
    seen.outstanding = lambda: load.outstanding
    async with load.running(partial(_AdaptiveArrivals, faults)):
        while seen.rollback_count == rollback_count or seen.running_step is not None:
            await faults.changes.park()
