from __future__ import annotations

import trio

from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.watchers import ApiWatcher
from ha.history.watch import WatchBegun
from ha.http import Response
from ha.spec import Workload
from ha.workload.recorder import Recorder
from ha.world import Address
from tests.unit.workload.conftest import Bench
from tests.unit.workload.fake_api import PORT


async def test_a_list_counts_as_progress_only_once_it_is_recorded(bench: Bench, autojump_clock: object) -> None:
    context = ClusterContext(
        name="watch",
        spec=Workload(type="watch"),
        workloads={},
        host=bench.host,
        server=Address(bench.world.address("api"), PORT),
        members={},
        pod_nodes=[],
        recorder=Recorder(bench.history.append, trio.current_time),
        record_watch=bench.watches.append,
        timeout_s=5.0,
        patience_s=5.0,
    )
    bench.api.before = lambda _: Response(200, b'{"metadata": {"resourceVersion": "10"}}')
    watcher, bench.api.delay_s = ApiWatcher(context, 0, name=None), 1.0
    async with trio.open_nursery() as nursery:
        nursery.start_soon(watcher.run)
        await trio.sleep(1.5)  # the list has arrived, and the watch is not open yet
        with trio.move_on_after(0.1) as waiting:
            await watcher.wait_for_revision(10)
        assert waiting.cancelled_caught
        await trio.sleep(0.5)
        assert isinstance(bench.watches[0], WatchBegun)
        nursery.cancel_scope.cancel()
    await watcher.aclose()
