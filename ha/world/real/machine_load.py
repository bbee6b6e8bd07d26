"""How busy this machine is: how late it runs processes that should run now.

A late heartbeat looks like a failed leader. So on a busy machine a cluster with short timeouts fails over without any
fault, and a run does not test its claim. `measure_load` measures before a run, `sample_timers` during one.
"""

from __future__ import annotations

import os
import tempfile
import time
from collections.abc import Callable, Collection, Iterator
from functools import partial
from itertools import count, pairwise
from pathlib import Path
from typing import NoReturn

import msgspec
import trio

_TIMER_S = 0.01
_PAUSE_S = 0.02
_SYNCS = 50


async def sample_timers(record: Callable[[float], None]) -> NoReturn:
    """Pass to `record` how many seconds each timer of this process fires late, until cancelled.

    That includes the time in which this process itself computes without interruption.
    """
    while True:
        due_s = trio.current_time() + _TIMER_S
        await trio.sleep_until(due_s)
        record(trio.current_time() - due_s)


class MachineLoad(msgspec.Struct, frozen=True, kw_only=True):
    """The load during a measurement. `busy_cores` counts all processes: 1.5 of `cores`, say."""

    timer_delay_ms_max: float
    process_start_ms_max: float
    busy_cores: float
    cores: int


async def measure_load(duration_s: float = 0.5) -> MachineLoad:
    """Measure for `duration_s`. This takes hardly any processor time itself."""
    delays_s: list[float] = []
    starts_s: list[float] = []
    busy_s, begun_s = _busy_s(), time.monotonic()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(sample_timers, delays_s.append)
        while not starts_s or time.monotonic() < begun_s + duration_s:
            start_s = time.monotonic()
            await trio.run_process(["true"])
            starts_s.append(time.monotonic() - start_s)
            await trio.sleep(_PAUSE_S)
        nursery.cancel_scope.cancel()
    cores = os.cpu_count() or 1
    return MachineLoad(
        timer_delay_ms_max=max(delays_s, default=0.0) * 1000,
        process_start_ms_max=max(starts_s) * 1000,
        busy_cores=min((_busy_s() - busy_s) / (time.monotonic() - begun_s), cores),
        cores=cores,
    )


def measure_syncs_ms(directory: Path) -> list[float]:
    """Append 4 KiB to a file and sync it, many times. Returns the duration of each fdatasync. Raises OSError."""
    durations_ms = []
    with tempfile.TemporaryFile(dir=directory) as file:
        for _ in range(_SYNCS):
            file.write(bytes(4096))
            file.flush()
            begun_s = time.perf_counter()
            os.fdatasync(file.fileno())
            durations_ms.append((time.perf_counter() - begun_s) * 1000)
    return durations_ms


def _busy_s(processors: Collection[str] = ("cpu",)) -> float:
    """Processor time of all processes since the machine booted: these lines of /proc/stat, without idle time."""
    ticks = 0
    for name, *fields in map(str.split, Path("/proc/stat").read_text().splitlines()):
        if name in processors:
            user, nice, system, _idle, _iowait, irq, softirq, steal = map(int, fields[:8])
            ticks += user + nice + system + irq + softirq + steal
    return ticks / os.sysconf("SC_CLK_TCK")


def busy_shares() -> Iterator[float]:
    """Yield how busy the processors of this process were since the previous value, from 0 to 1."""
    processors = [f"cpu{number}" for number in os.sched_getaffinity(0)]
    readings = ((_busy_s(processors), time.monotonic()) for _ in count())
    for (busy_before_s, before_s), (busy_s, now_s) in pairwise(readings):
        yield min(1.0, (busy_s - busy_before_s) / (now_s - before_s) / len(processors))


def available(root: Path = Path("/")) -> tuple[float, int]:
    """Return the cores and the free bytes of memory that this process may use, within its cgroups (v1 or v2)."""
    cores = float(len(os.sched_getaffinity(0)))
    free_bytes = 1024 * int((root / "proc/meminfo").read_text().partition("MemAvailable:")[2].split()[0])
    for line in _words(root / "proc/self", "cgroup", separator="\n"):
        _, controllers, own = line.split(":", 2)
        for group in (Path(f".{own}"), *Path(f".{own}").parents):
            words = partial(_words, root / "sys/fs/cgroup" / controllers / group)
            if (quota := words("cpu.max", "cpu.cfs_quota_us", "cpu.cfs_period_us")) and quota[0].isdecimal():
                cores = min(cores, int(quota[0]) / int(quota[1]))
            if (limit := words("memory.max", "memory.limit_in_bytes")) and limit[0].isdecimal():
                used = [int(size) for name, size in pairwise(words("memory.stat")) if name in ("anon", "total_rss")]
                free_bytes = min(free_bytes, int(limit[0]) - sum(used))
    return cores, free_bytes


def _words(folder: Path, *names: str, separator: str | None = None) -> list[str]:
    """Return the words in those of the files that can be read."""
    texts = [(folder / name).read_text() for name in names if os.access(folder / name, os.R_OK)]
    return [word for text in texts for word in text.split(separator) if word]
