"""Ctrl-C during a measurement."""

from __future__ import annotations

import signal

import pytest
import trio

from ha.compare.clusters import run_steps


def test_ctrl_c_waits_for_a_checkpoint_and_outranks_a_failed_cleanup() -> None:
    reached = []

    async def client() -> None:
        signal.raise_signal(signal.SIGINT)
        reached.append("checkpoint")
        try:
            await trio.sleep_forever()
        finally:
            raise OSError("the cleanup fails")

    async def measure() -> None:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(client)
            await trio.sleep_forever()

    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a job in the background ignores it
    try:
        with pytest.raises(KeyboardInterrupt):
            run_steps(measure)
    finally:
        signal.signal(signal.SIGINT, before)
    assert reached == ["checkpoint"]
