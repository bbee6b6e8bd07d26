"""Simulates scenarios that have a common past, and simulates that past once.

Scenarios with the same seed, cluster and clients are equal until the faults begin. A process simulates them up to that
moment and waits. For each scenario it forks, which copies the simulated cluster within milliseconds, and the copy
continues with the faults of that scenario. The result is the same as without a fork, event by event.

Two scenarios run without a fork: the first with a control plane, and the first without one. They fill the caches of the
interpreter and the libraries, which every fork would otherwise fill again.

At any time there is one waiting process, and one that continues. Both die with the process that started them.
"""

from __future__ import annotations

import gc
import os  # noqa: TID251  (fork)
from multiprocessing import Pipe
from multiprocessing.connection import Connection
from threading import active_count  # noqa: TID251  (a process with threads must not fork)
from typing import NoReturn

import msgspec

from ha.experiment.simulation import run_scenario
from ha.history.result import Run
from ha.spec import Scenario
from ha.world.real.lifeline import die_with_parent
from ha.world.sim import fork


class BranchingSimulator:
    """Simulates one scenario at a time. Keeps the past of the last one for the next."""

    def __init__(self) -> None:
        self._common: bytes | None = None
        self._past: _Past | None = None
        self._warmed: set[bool] = set()
        """The values of `Topology.store_alone` that this process has simulated itself."""

    def run(self, scenario: Scenario, *, seed: int) -> Run:
        """Return the result of `run_scenario`, and raise what it raises."""
        if scenario.topology.store_alone not in self._warmed:
            self._warmed.add(scenario.topology.store_alone)
            return run_scenario(scenario, seed=seed)[0]
        common = _common_part(scenario, seed)
        if common != self._common:
            self.close()
            self._common = common
            self._past = _Past(scenario, seed) if active_count() == 1 else None
        run = None if self._past is None else self._past.follow(scenario)
        return run_scenario(scenario, seed=seed)[0] if run is None else run

    def close(self) -> None:
        """End the waiting process."""
        if self._past is not None:
            self._past.close()
        self._common = self._past = None


def _common_part(scenario: Scenario, seed: int) -> bytes:
    """Return everything that affects a simulation before its faults begin."""
    experiment = scenario.experiment
    parts = (seed, scenario.mutant, scenario.topology, experiment.workloads, experiment.observe_s)
    return msgspec.json.encode(parts)


class _Past:
    """A process that waits at the moment when the faults begin."""

    def __init__(self, scenario: Scenario, seed: int) -> None:
        self._connection, theirs = Pipe()
        parent = os.getpid()
        self._pid = os.fork()
        if self._pid == 0:
            self._connection.close()
            _simulate(scenario, seed, theirs, parent)
        theirs.close()

    def follow(self, scenario: Scenario) -> Run | None:
        """Return the result of the scenario, or None if a simulation failed or never came to its faults."""
        try:
            self._connection.send(scenario)
            run: Run = self._connection.recv()
        except (EOFError, OSError):
            return None
        return run

    def close(self) -> None:
        self._connection.close()  # the process ends when it reads the end of the pipe
        os.waitpid(self._pid, 0)


def _simulate(scenario: Scenario, seed: int, connection: Connection, parent: int) -> NoReturn:
    """Simulate the past, and in forks of this process each future. Failures show when the caller simulates again."""
    is_future = False

    def next_future() -> Scenario:
        nonlocal is_future
        gc.freeze()  # so that the collections of a future leave the shared memory alone
        while True:
            try:
                future: Scenario = connection.recv()
            except EOFError:
                os._exit(0)
            past = os.getpid()
            pid = fork()
            if pid == 0:
                die_with_parent(past)
                is_future = True
                return future
            if os.waitpid(pid, 0)[1] != 0:
                os._exit(1)

    code = 1
    try:
        die_with_parent(parent)
        run, _ = run_scenario(scenario, seed=seed, next_future=next_future)
        if is_future:
            connection.send(run)
            code = 0
    finally:
        os._exit(code)
