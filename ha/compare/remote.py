"""Runs the rounds of a comparison, or the runs of ``--repeat``, on the workers of a Dask cluster.

A job works in a temporary directory of its worker. Its files return with its result, except the disks of the nodes.
So the machines share no file system. Jobs are independent: Dask repeats the job of a lost worker on another one.

Real clusters disturb each other's timing, so a worker runs one at a time, however many threads it has.
"""

from __future__ import annotations

import traceback
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

import msgspec
import trio

from ha.concurrency import background
from ha.experiment.failures import first_error
from ha.fuzz.dask import Cluster, ClusterError, cluster
from ha.fuzz.workers import WorkerLostError
from ha.history.result import Run
from ha.spec.problems import SpecError
from ha.system import StartFailedError
from ha.world.real.namespaces.refusals import NamespacesRefusedError

_ATTEMPTS = 2


class Job(NamedTuple):
    """A call of a module-level function. Its last argument is a directory, whose files arrive in `directory`."""

    name: str
    function: Callable[..., Any]
    arguments: tuple[object, ...]
    directory: Path | None = None
    is_real: bool = False
    """Whether it starts a cluster of real processes."""


class NoWorkersError(Exception):
    """The Dask cluster has lost all its workers."""


class _Reply(NamedTuple):
    value: object = None
    files: Sequence[tuple[Path, bytes]] = ()
    error: Exception | None = None


async def distribute(
    address: str,
    jobs: Sequence[Job],
    started: Callable[[int], None],
    finished: Callable[[int, Any], None],
) -> None:
    """Run jobs in order of their indexes. `finished` gets the result, or a WorkerLostError if every attempt was lost.

    Raises ClusterError if a worker cannot run a job, and NoWorkersError.
    """
    pending = iter(enumerate(jobs))

    async def work(workers: Cluster) -> None:
        for i, job in pending:
            started(i)
            finished(i, await attempt(workers, job))

    try:
        async with (
            cluster(address, is_exclusive=any(job.is_real for job in jobs)) as workers,
            background(partial(watch_workers, workers, address)),
            trio.open_nursery() as nursery,
        ):
            for _ in range(workers.count):
                nursery.start_soon(work, workers)
    except ExceptionGroup as group:  # several workers may report the same problem
        first = first_error(group)
        raise first from first.__cause__


def relocated(run: Run, directory: Path) -> Run:
    """Return a run whose files have moved to `directory`."""
    return msgspec.structs.replace(run, result=msgspec.structs.replace(run.result, run_dir=str(directory)))


async def watch_workers(workers: Cluster, address: str) -> None:
    await workers.wait_without_workers()
    raise NoWorkersError(f"the Dask cluster at {address} has lost all its workers")


async def attempt(workers: Cluster, job: Job, attempts: int = _ATTEMPTS) -> object:
    """Return the result of a job, or a WorkerLostError. Raises ClusterError."""
    try:
        reply = await workers.call(_perform, job)
    except WorkerLostError as error:
        return await attempt(workers, job, attempts - 1) if attempts > 1 else error
    if job.directory is not None:
        for name, content in reply.files:
            (job.directory / name).parent.mkdir(parents=True, exist_ok=True)
            (job.directory / name).write_bytes(content)
    if reply.error is not None:
        raise reply.error
    return reply.value


def _perform(job: Job) -> _Reply:
    """Run a job on a worker. Errors return as text, because not every exception can be pickled."""
    with TemporaryDirectory(prefix="ha-round-", ignore_cleanup_errors=True) as name:
        directory, value, failure = Path(name), None, None
        try:
            value = job.function(*job.arguments, directory)
        except (SpecError, NamespacesRefusedError, StartFailedError, ClusterError) as error:
            failure = ClusterError(f"a worker of the Dask cluster cannot run {job.name}: {error}")
        except Exception:  # noqa: BLE001  (the caller raises it)
            return _Reply(error=RuntimeError(f"{job.name} crashed on a worker:\n{traceback.format_exc()}"))
        paths = (path.relative_to(directory) for path in directory.rglob("*") if path.is_file())
        return _Reply(
            value, [(one, (directory / one).read_bytes()) for one in paths if one.parts[0] != "disks"], failure
        )
