"""The load of a run: all workloads of an experiment. It is set up, runs during the experiment, and is read back."""

from __future__ import annotations

from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import Protocol

import trio

from ha.history import Operation
from ha.history.watch import WatchRecord
from ha.spec import Workload, WorkloadType
from ha.workload.cached_read import CachedRead
from ha.workload.churn import Churn
from ha.workload.context import Context, NotSetUpError
from ha.workload.create import Create
from ha.workload.deployment import Deployment, StatefulSet
from ha.workload.eviction import Eviction
from ha.workload.lock import lock_driver
from ha.workload.pacing import Arrivals
from ha.workload.put import put_driver
from ha.workload.query import Query
from ha.workload.recorder import Recorder
from ha.workload.register import Register
from ha.workload.rollout import Replacement, Rollout
from ha.workload.service import Service
from ha.workload.store import Store
from ha.workload.watch import Watch
from ha.world import Address, Host

PATIENCE_S = 60.0


class Driver(Protocol):
    """Runs one workload. The methods are called once each, in this order."""

    async def set_up(self) -> None:
        """Create what the clients need. Raises NotSetUpError."""
        ...

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        """Send requests until `until` is set and all of them have ended. Never raises for errors of the cluster."""
        ...

    async def read_back(self) -> Sequence[Operation]:
        """Read all data that was written, after the cluster has healed. The reads are recorded and returned."""
        ...


DRIVERS: Mapping[WorkloadType, Callable[[Context], Driver]] = {
    "register": Register,
    "create": Create,
    "cached-read": CachedRead,
    "service": Service,
    "rollout": Rollout,
    "replacement": Replacement,
    "deployment": Deployment,
    "stateful-set": StatefulSet,
    "eviction": Eviction,
    "churn": Churn,
    "query": Query,
    "store": Store,
    "put": put_driver,
    "lock": lock_driver,
    "watch": Watch,
}


class Load:
    """All clients of a run.

    They use the API at `server` (None: there is none), the etcd members at `members`, and Services through the nodes at
    `pod_nodes`. `record` receives every operation when it ends, and `record_watch` every message of a watch. `now_s`:
    the clock of the run. Workloads have the name of their type; the second one of a type is ``register-2``.
    """

    def __init__(
        self,
        workloads: Sequence[Workload],
        *,
        host: Host,
        server: Address | None,
        members: Mapping[str, Address],
        pod_nodes: Sequence[str],
        record: Callable[[Operation], None],
        record_watch: Callable[[WatchRecord], None],
        now_s: Callable[[], float],
        timeout_s: float,
        patience_s: float = PATIENCE_S,
    ) -> None:
        self._recorder = Recorder(record, now_s)
        self._workloads = dict(zip(_names(workloads), workloads, strict=True))
        self._arrivals: dict[str, Arrivals] = {}
        self._drivers: dict[str, Driver] = {
            name: DRIVERS[spec.type](
                Context(
                    name=name,
                    spec=spec,
                    workloads=self._workloads,
                    host=host,
                    server=server,
                    members=members,
                    pod_nodes=pod_nodes,
                    recorder=self._recorder,
                    record_watch=record_watch,
                    timeout_s=timeout_s,
                    patience_s=patience_s,
                )
            )
            for name, spec in self._workloads.items()
        }

    async def set_up(self) -> None:
        """Set up all workloads concurrently. Raises NotSetUpError."""
        failures: list[NotSetUpError] = []

        async def one(driver: Driver) -> None:
            try:
                await driver.set_up()
            except NotSetUpError as error:
                failures.append(error)

        await self._with_all(one)
        if failures:
            raise failures[0]

    @asynccontextmanager
    async def running(self, pace: Callable[[float | None], Arrivals] = Arrivals) -> AsyncIterator[None]:
        """Run all clients during the body. `pace` returns the schedule for the rate of a workload.

        The end waits for outstanding requests, for at most `timeout_s`. After an exception or a cancellation, they are
        recorded with an unknown outcome.
        """
        until = trio.Event()
        try:
            async with trio.open_nursery() as nursery:
                for name, driver in self._drivers.items():
                    self._arrivals[name] = pace(self._workloads[name].pace_per_s)
                    nursery.start_soon(driver.run, self._arrivals[name], until)
                yield
                until.set()
        finally:
            self._recorder.flush()

    async def read_back(self) -> list[Operation]:
        """Read all data that was written, after the cluster has healed. Keys without a successful read are missing.

        The reads are recorded, and returned for the check of durability.
        """
        final: list[Operation] = []

        async def one(driver: Driver) -> None:
            final.extend(await driver.read_back())

        await self._with_all(one)
        return sorted(final, key=lambda read: (read.workload, read.key))

    async def _with_all(self, work: Callable[[Driver], Awaitable[None]]) -> None:
        try:
            async with trio.open_nursery() as nursery:
                for driver in self._drivers.values():
                    nursery.start_soon(work, driver)
        finally:
            self._recorder.flush()

    def counters(self) -> Mapping[str, int]:
        """Return the number of operations so far, by outcome."""
        return self._recorder.counts

    @property
    def outstanding(self) -> list[Operation]:
        """The operations without a response."""
        return self._recorder.outstanding

    @property
    def arrivals(self) -> Mapping[str, Arrivals]:
        """The arrivals of each running workload."""
        return self._arrivals


def _names(workloads: Sequence[Workload]) -> list[str]:
    seen: Counter[str] = Counter()
    names: list[str] = []
    for workload in workloads:
        seen[workload.type] += 1
        number = seen[workload.type]
        names.append(workload.type if number == 1 else f"{workload.type}-{number}")
    return names
