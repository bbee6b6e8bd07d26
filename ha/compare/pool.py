"""Worker processes for benchmarks that run simulations."""

from __future__ import annotations

import os  # noqa: TID251  (fork)
import signal
import traceback
from collections.abc import Callable
from multiprocessing import Pipe, current_process, get_context
from multiprocessing.pool import Pool
from typing import TypeVar, cast

from ha.world.real.lifeline import die_with_parent

T = TypeVar("T")


def process_pool(jobs: int) -> Pool:
    """Return a pool whose workers die with this process."""
    return get_context("spawn").Pool(jobs, _init_worker, (current_process().pid,))


def call_in_fork(function: Callable[[], T]) -> T:
    """Call a function in a new process. Raises ChildProcessError if that ends without a result.

    A pool cannot do this: it waits for ever for a worker that died, and its replacements die with one of its threads.
    """
    (ours, theirs), parent = Pipe(duplex=False), os.getpid()
    if (pid := os.fork()) == 0:
        try:
            die_with_parent(parent)
            theirs.send(function())
        except BaseException:  # noqa: BLE001  (the parent raises)
            traceback.print_exc()
        finally:
            os._exit(0)
    theirs.close()
    try:
        return cast(T, ours.recv())
    except EOFError as error:
        raise ChildProcessError("a process of the benchmark ended without a result") from error
    finally:
        ours.close()
        os.waitpid(pid, 0)


def _init_worker(parent: int) -> None:
    die_with_parent(parent)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the parent ends its workers on Ctrl-C
