"""A task of a benchmark in a new process."""

from __future__ import annotations

import os
import signal

import pytest

from ha.compare.pool import call_in_fork, process_pool


def _pids() -> tuple[int, int]:
    return os.getpid(), call_in_fork(os.getpid)


def _die() -> None:
    call_in_fork(lambda: os.kill(os.getpid(), signal.SIGKILL))


def test_a_task_that_dies_raises_and_leaves_the_pool_usable():
    with process_pool(1) as pool:
        with pytest.raises(ChildProcessError):
            pool.apply(_die)
        worker, fork = pool.apply(_pids)
    assert len({os.getpid(), worker, fork}) == 3
