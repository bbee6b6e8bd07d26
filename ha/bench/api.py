"""Measure the cached reads, writes and watch events that an API server handles per CPU second.

CPU time hardly depends on the speed of the clients, or on other load of the machine. It excludes the store. The
reference is the cheapest request of the same server, ``/livez``, which costs only the connection and HTTP.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import aclosing
from itertools import count

import trio

from ha.compare.clusters import RunningCluster, run_steps, running_cluster, versions_of
from ha.compare.measure import CannotMeasureError, Measure, Measured, Session, row
from ha.concurrency import gather
from ha.http import Client
from ha.model import metrics
from ha.model.kube.client import KubeClient
from ha.model.kube.kinds import CONFIG_MAP
from ha.spec.benchmarks import Api

_READS, _WRITES, _EVENTS = _CASES = ("cached reads", "writes", "watch events")
_NAMESPACE = "default"
_NAMES = [f"bench-{i}" for i in range(16)]
"""Each client has its own ConfigMap."""
_TIMEOUT_S = 60.0
_Rates = tuple[float, float]
"""Operations per second of CPU time, for a case and for the reference."""


class _Load:
    """The clients of one API server. Every method returns how many operations it has completed."""

    def __init__(self, spec: Api, client: KubeClient, http: Client) -> None:
        self._spec, self._client, self._http = spec, client, http
        self._values = count()

    async def check_health(self) -> int:
        return await self._repeat(lambda _name: _get(self._http, "/livez"))

    async def read(self) -> int:
        return await self._repeat(lambda name: self._client.get(CONFIG_MAP, name, _NAMESPACE, resource_version="0"))

    async def write(self) -> int:
        return await self._repeat(self._update)

    async def watch(self) -> int:
        """Write, and wait until every watcher has received every change. The cost includes the writes."""
        since = (await self._client.list(CONFIG_MAP, _NAMESPACE)).resource_version
        timeout_s, received = self._spec.duration_s + _TIMEOUT_S, 0

        async def follow(*, task_status: trio.TaskStatus[None]) -> None:
            nonlocal received
            async with self._client.watch(
                CONFIG_MAP, _NAMESPACE, resource_version=since, timeout_s=timeout_s
            ) as events:
                task_status.started()
                async for event in events:
                    received += event.type == "MODIFIED"
                    if event.object.get("data") == {"value": "last"}:
                        return
            raise CannotMeasureError("a watch ended before the last event")

        async with trio.open_nursery() as nursery:
            for _ in range(self._spec.watchers):
                await nursery.start(follow)
            await self.write()
            await self._update(_NAMES[0], "last")
        return received

    async def _update(self, name: str, value: str = "") -> None:
        data = {"value": value or str(next(self._values)).zfill(self._spec.object_bytes)}
        await self._client.update(CONFIG_MAP, {"metadata": {"name": name, "namespace": _NAMESPACE}, "data": data})

    async def _repeat(self, request: Callable[[str], Awaitable[object]]) -> int:
        end_s, done = trio.current_time() + self._spec.duration_s, 0

        async def work(name: str) -> None:
            nonlocal done
            while trio.current_time() < end_s:
                await request(name)
                done += 1

        await gather(work, _NAMES)
        return done


async def _get(http: Client, path: str) -> str:
    response = await http.request("GET", path, timeout_s=_TIMEOUT_S)
    if response.status != 200:
        raise CannotMeasureError(f"the API server responded to {path} with status {response.status}")
    return response.body.decode()


async def _per_cpu_s(http: Client, load: Callable[[], Awaitable[int]]) -> float:
    async def cpu_s() -> float:
        samples = metrics.parse(await _get(http, "/metrics"))
        return next(sample.value for sample in samples if sample.name == "process_cpu_seconds_total")

    before_s, done = await cpu_s(), await load()
    if (used_s := await cpu_s() - before_s) <= 0 or not done:
        raise CannotMeasureError("the duration is too short to measure CPU time")
    return done / used_s


async def _measure(up: RunningCluster, spec: Api, session: Session[_Rates]) -> None:
    server = next(iter(up.plan.api_servers.values()))
    async with (
        aclosing(KubeClient(up.host.net, server, user_agent="ha-bench", timeout_s=_TIMEOUT_S)) as client,
        aclosing(Client(up.host.net, server)) as http,
    ):
        for name in _NAMES:
            await client.create(CONFIG_MAP, {"metadata": {"name": name}}, _NAMESPACE)
        load = _Load(spec, client, http)
        await load.write()  # fills the objects and opens the connections
        cases = {_READS: load.read, _WRITES: load.write, _EVENTS: load.watch}
        for i, case in session.pending():
            rates = await _per_cpu_s(http, cases[case]), await _per_cpu_s(http, load.check_health)
            session.listener.note(f"{rates[0]:,.0f} per second of CPU time")
            session.record(i, case, rates)


async def _run(spec: Api, session: Session[_Rates]) -> None:
    async with running_cluster(spec.shape, session.directory / "cluster") as up:
        await _measure(up, spec, session)


def _summarize(spec: Api, session: Session[_Rates]) -> Measured:
    return Measured(
        rows=[row(case, "ops/core s", *zip(*session.figures(case), strict=True)) for case in session.measured],
        versions=versions_of([spec.shape]),
    )


MEASURE = Measure(
    reference="health checks of the same API server",
    figures=_Rates,
    cases=lambda _spec: _CASES,
    run=lambda spec, session: run_steps(_run, spec, session),
    summarize=_summarize,
)
