"""Chooses the system under test for a topology."""

from __future__ import annotations

from pathlib import Path
from pkgutil import resolve_name

from ha.spec import Experiment, Topology
from ha.system import System
from ha.world.real.etcd_restore import require_restore_tool
from ha.world.real.requirements import require_packages, require_programs, require_real_world
from ha.world.real.sandbox import require_sandbox

SYSTEMS: dict[str, tuple[str, str | None]] = {
    "kubernetes": ("ha.cluster.system:KUBERNETES", None),
    "custom": ("ha.custom.system:CUSTOM", "ha.custom.clients:check_client"),
}
"""The `System`, and a function that checks this machine for it. That takes `Rules.fields` and the path of the file."""


def system_of(topology: Topology) -> System:
    """Imports only this system."""
    system: System = resolve_name(SYSTEMS[topology.system_name][0])
    return system


def require_runnable(topology: Topology, path: Path | str, experiment: Experiment | None = None) -> Topology:
    """Like `require_programs`, but also check the packages and the client of a user's system. That imports its module.

    With an experiment, also check the tools and the sandbox of its steps.
    """
    require_real_world(topology)
    require_packages(topology, path)
    if check := SYSTEMS[topology.system_name][1]:
        resolve_name(check)(topology.rules.fields(), path)
    located = require_programs(topology, path)
    if experiment is not None:
        require_restore_tool(located, experiment, path)
        require_sandbox([step.run for step in experiment.steps if step.run is not None], path)
    return located
