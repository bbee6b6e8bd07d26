"""A client that is slow to start gets the time of two calls. One that hangs is replaced."""

from types import SimpleNamespace

import pytest
import trio
import trio.testing

from ha.concurrency import background
from ha.custom.clients.messages import Response, encode
from ha.custom.workloads.sessions import Deployment, Session
from tests.unit.report.system_sample import system


@pytest.mark.parametrize(
    ("start_s", "first", "outcomes", "processes"),
    [(1.5, "ok", ["fail", "ok"], 1), (1.5, "fail", ["fail", "ok"], 1), (99, "ok", ["fail"] * 3, 2)],
)
async def test_a_slow_start_goes_on(start_s, first, outcomes, processes, autojump_clock):
    async def serve(stream):
        await trio.sleep(start_s)
        outcome = first
        async for _ in stream:
            await stream.send_all(encode(Response(outcome, [], is_reusable=True)))
            outcome = "ok"

    async def dial(address):
        ours, theirs = trio.testing.memory_stream_pair()
        nursery.start_soon(serve, theirs)
        return ours

    deployment = Deployment(SimpleNamespace(address=lambda _: "127.0.0.1"), system().system, None)
    session = Session(deployment, SimpleNamespace(net=SimpleNamespace(dial=dial)), 0)
    async with background() as nursery:
        assert [(await session.connect(1)).outcome for _ in outcomes] == outcomes
        assert len(nursery.child_tasks) == processes
