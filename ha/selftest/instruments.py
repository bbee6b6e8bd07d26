"""Applies the `internals` and the mutant of a simulation. No other run imports this package."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext

from ha.cluster.invariants import has_monitors
from ha.selftest.hiccups import hiccups
from ha.selftest.monitors import monitored
from ha.selftest.mutants import planted
from ha.selftest.rigs import run_rigs
from ha.selftest.small_buffers import small_buffers
from ha.spec import Scenario
from ha.system import Findings
from ha.world import Random


@contextmanager
def instrument(scenario: Scenario, findings: Findings, random: Callable[[], Random]) -> Iterator[None]:
    internals = scenario.experiment.internals
    if "rigs" in internals and has_monitors(scenario):
        with planted(scenario.mutant):
            findings.violations += run_rigs(scenario.seed or 0)
    with (
        planted(scenario.mutant),
        small_buffers(is_store_alone=scenario.topology.store_alone) if "small-buffers" in internals else nullcontext(),
        hiccups(random) if "hiccups" in internals else nullcontext(),
        monitored(findings, is_search=bool(scenario.branches)) if has_monitors(scenario) else nullcontext(),
    ):
        yield
