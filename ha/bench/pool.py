"""Worker processes for benchmarks that run simulations."""

from __future__ import annotations

import signal
from multiprocessing import current_process, get_context
from multiprocessing.pool import Pool

from ha.world.real.lifeline import die_with_parent


def process_pool(jobs: int, *, tasks_per_process: int | None = None) -> Pool:
    """Return a pool whose workers die with this process."""
    return get_context("spawn").Pool(jobs, _init_worker, (current_process().pid,), tasks_per_process)


def _init_worker(parent: int) -> None:
    die_with_parent(parent)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends its workers on Ctrl-C
