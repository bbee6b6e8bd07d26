"""Checks that this machine has what a comparison needs."""

from __future__ import annotations

from itertools import product
from typing import TypeVar

import msgspec

from ha.spec.comparison import Comparison
from ha.systems import require_runnable
from ha.world.real.requirements import require_faults

C = TypeVar("C", bound=Comparison)


def with_programs(spec: C) -> C:
    """Return the comparison with the paths of its real programs. Raises SpecError and NamespacesRefusedError."""
    if spec.world == "sim":
        return spec
    topologies = dict(zip(spec.topology_names, spec.shapes, strict=True))
    for topology, failure in product(topologies.values(), spec.failures):
        if spec.obstacle(topology, failure) is None:
            faults = spec.scenario(topology, failure).experiment.faults
            require_faults(topology, [fault.fault for fault in faults], spec.name)
    located = {name: require_runnable(topology, name) for name, topology in topologies.items()}
    return msgspec.structs.replace(spec, topologies=located)
