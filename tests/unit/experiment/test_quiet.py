"""A quiet period ends with real requests, and only their failures accuse a system."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
import trio
import trio.lowlevel

from ha.concurrency import background
from ha.experiment.quiet import QuietPeriods
from ha.experiment.recording import Recording
from ha.history import Operation
from ha.system import NotReadyError
from ha.world import NotAttestedError


async def wait_ready(host, timeout_s):
    await trio.sleep(0.1)


@pytest.mark.parametrize(
    ("outcome", "is_new", "error"), [("ok", True, None), ("info", True, NotReadyError), ("ok", False, NotAttestedError)]
)
async def test_ready_nodes_that_read_must_also_write(outcome, is_new, error, autojump_clock):
    recording = Recording(None)
    supervisor = SimpleNamespace(backoff_max_s=0, nodes="abc")
    running = SimpleNamespace(ready_limit_s=2, supervisor=supervisor, wait_ready=wait_ready)
    quiet = QuietPeriods(running, None, recording)

    def record(type_, outcome, at_s):
        recording.operation(Operation(workload="w", client=0, type=type_, key="k", invoked_s=at_s, outcome=outcome))

    async def load():
        while True:
            await trio.sleep(0.25)
            record("read", "ok", recording.now_s())
            record("write", outcome, recording.now_s() if is_new else 0)

    record("write", "ok", 0)
    await trio.sleep(1)
    async with background(load):
        with pytest.raises(error) if error else nullcontext():
            await quiet.wait_recovered()
    assert recording.now_s() == pytest.approx(3 if error else 1.25, abs=0.03)
