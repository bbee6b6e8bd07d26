"""Check whether this machine can run clusters in the real world, and with which timings."""

from __future__ import annotations

import os
import resource
import socket
import statistics
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Literal, TypeAlias

import msgspec
import trio

from ha.spec.kubernetes.engines import PROGRAMS, REAL_ENGINES
from ha.spec.timings import FAST, UPSTREAM
from ha.spec.vocabulary import FaultName
from ha.world.real import linux, seccomp
from ha.world.real.external_programs import ExternalProgramError, cached_programs, find_program, version_warning
from ha.world.real.machine_load import MachineLoad, available, measure_load, measure_syncs_ms
from ha.world.real.namespaces.probe import probe
from ha.world.real.requirements import PROBES, fault_refusals

Grade: TypeAlias = Literal["ok", "warning", "missing", "error"]
"""error: no cluster can run · missing: something optional is not installed."""

_TOLERATED_DELAY = 1 / 4
"""Share of the election timeout. A measurement is short, and the worst delay of a whole run is longer."""
_BUSY = 0.9
"""Share of all cores."""


class Finding(msgspec.Struct, frozen=True, kw_only=True):
    """The result of one check."""

    what: str
    grade: Grade
    found: str
    advice: str = ""


def examine(directory: Path) -> list[Finding]:
    """Run all checks, which takes about a second. `directory` is where runs would be written."""
    system = _check_system()
    if system.grade == "error":
        return [system]
    return [
        system,
        check_load(trio.run(measure_load)),
        _check_loopback(),
        _check_namespaces(),
        _check_seccomp(),
        *map(_check_fault, PROBES),
        _check_memory(),
        _check_descriptors(),
        _check_disk(directory),
        *map(check_program, PROGRAMS),
    ]


def _check_system() -> Finding:
    found = f"{sys.platform}, Python {sys.version.split()[0]}, {os.cpu_count()} cores"
    if sys.platform != "linux":
        return Finding(what="system", grade="error", found=found, advice="the real world needs Linux")
    try:
        os.close(linux.pidfd_open(os.getpid()))
    except OSError as error:
        advice = "the real world needs Linux 5.3 or newer, and a sandbox that allows pidfd_open; --world sim does not"
        return Finding(what="system", grade="error", found=f"{found}; pidfd_open: {error.strerror}", advice=advice)
    return Finding(what="system", grade="ok", found=found)


def check_load(load: MachineLoad) -> Finding:
    """Decide which timings the machine can keep under its current load."""
    found = (
        f"timers up to {load.timer_delay_ms_max:.3g} ms late, new processes up to {load.process_start_ms_max:.3g} ms; "
        f"{load.busy_cores:.1f} of {load.cores} cores busy"
    )
    delay_s = max(load.timer_delay_ms_max, load.process_start_ms_max) / 1000
    if delay_s > _TOLERATED_DELAY * UPSTREAM.etcd_election:
        advice = "too busy for any timings: members would lose their leader without a fault; use a quieter machine"
    elif delay_s > _TOLERATED_DELAY * FAST.etcd_election or load.busy_cores > _BUSY * load.cores:
        advice = "too busy for timings: fast; use timings: upstream or a quieter machine"
    else:
        return Finding(what="load", grade="ok", found=found)
    return Finding(what="load", grade="warning", found=found, advice=advice)


def _check_loopback() -> Finding:
    what = "loopback addresses"
    try:
        with socket.socket() as a, socket.socket() as b:
            a.bind(("127.77.77.10", 0))
            b.bind(("127.77.77.11", 0))
    except OSError as error:
        advice = "every node needs its own address in 127.0.0.0/8"
        return Finding(what=what, grade="error", found=str(error), advice=advice)
    return Finding(what=what, grade="ok", found="127.0.0.0/8 can be bound")


def _check_namespaces() -> Finding:
    what = "network namespaces"
    if (refusal := probe()) is not None:
        advice = f"for network: namespaces; {refusal.advice}"
        return Finding(what=what, grade="warning", found=f"refused to {refusal.step}", advice=advice)
    return Finding(what=what, grade="ok", found="two nodes exchanged a packet")


def _check_seccomp() -> Finding:
    if (refusal := seccomp.probe()) is not None:
        advice = "for disk and clock faults on real programs, and commands in Pods; in WSL2, set networkingMode=nat"
        return Finding(what="seccomp", grade="warning", found=refusal, advice=advice)
    return Finding(what="seccomp", grade="ok", found="system calls can be intercepted")


def _check_fault(name: FaultName) -> Finding:
    if refusal := fault_refusals([name]).get(name):
        advice = "ha refuses this fault for real programs, and the search leaves it out"
        return Finding(what=name, grade="warning", found=refusal, advice=advice)
    return Finding(what=name, grade="ok", found="works on real programs")


def _check_memory() -> Finding:
    available_mib = available()[1] >> 20
    found = f"{available_mib} MiB available"
    if available_mib < 512:
        return Finding(what="memory", grade="warning", found=found, advice="stacked-3 takes about 300 MiB")
    return Finding(what="memory", grade="ok", found=found)


def _check_descriptors() -> Finding:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    found = f"{soft} (hard limit {hard})"
    if soft < 1024:
        return Finding(what="open files", grade="warning", found=found, advice="ulimit -n 1024")
    return Finding(what="open files", grade="ok", found=found)


def _check_disk(directory: Path) -> Finding:
    try:
        return check_syncs(measure_syncs_ms(directory))
    except OSError as error:
        advice = "choose another directory with --out"
        return Finding(what="disk", grade="error", found=str(error), advice=advice)


def check_syncs(durations_ms: Sequence[float]) -> Finding:
    """Decide which timings the disk can keep. Members sync before they answer a heartbeat with new entries."""
    median_ms = statistics.median(durations_ms)
    found = f"fdatasync of 4 KiB: median {median_ms:.2f} ms, longest {max(durations_ms):.2f} ms"
    if median_ms > _TOLERATED_DELAY * FAST.etcd_election * 1000:
        advice = "too slow for timings: fast; use timings: upstream"
        return Finding(what="disk", grade="warning", found=found, advice=advice)
    return Finding(what="disk", grade="ok", found=found)


def check_program(name: str) -> Finding:
    """Report the program that ha would use, and the other versions in the cache."""
    try:
        program = find_program(name)
    except ExternalProgramError as error:
        purpose = f"for engine: {name}" if name in REAL_ENGINES else "for a cluster of 'ha up'"
        return Finding(what=name, grade="missing", found=f"{error} (optional)", advice=f"{purpose}; {error.advice}")
    others = [version for version, path in cached_programs(name).items() if path != program.path]
    also = f"; also installed: {', '.join(others)}" if others else ""
    found, warning = f"{program.version}, {program.path}{also}", version_warning(name, program.version)
    return Finding(what=name, grade="warning" if warning else "ok", found=found, advice=warning or "")
