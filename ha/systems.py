"""Chooses the system under test for a topology."""

from __future__ import annotations

from pkgutil import resolve_name

from ha.spec import Topology
from ha.system import System


def system_of(topology: Topology) -> System:
    """Return Kubernetes, or the system that runs a user's file. Imports only that one."""
    name = "ha.cluster.system:KUBERNETES" if topology.system is None else "ha.custom.system:CUSTOM"
    system: System = resolve_name(name)
    return system
