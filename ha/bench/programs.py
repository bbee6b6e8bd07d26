"""Check that this machine has what a benchmark needs."""

from __future__ import annotations

from typing import TypeVar

import msgspec

from ha.compare import programs
from ha.spec import Benchmark
from ha.spec.comparison import Comparison
from ha.spec.fidelity import Fidelity
from ha.spec.load import load_topology
from ha.spec.problems import Problem, SpecError
from ha.spec.release_benchmark import ReleaseBenchmark
from ha.systems import require_runnable
from ha.world.real.namespaces.probe import require_namespaces

B = TypeVar("B", bound=Benchmark)
F = TypeVar("F", bound=Fidelity)


def with_programs(spec: B) -> B:
    """Return the benchmark with the paths of its real programs. Raises SpecError and NamespacesRefusedError."""
    if spec.measure == "network":
        require_namespaces()
    elif spec.measure in ("mutants", "simulation-speed"):
        return spec
    elif isinstance(spec, ReleaseBenchmark):
        from ha.bench.release import find_commit  # noqa: PLC0415  (the memory benchmark would count it)

        topology = load_topology(spec.topology, world="real" if spec.budget_s else "sim")
        if spec.budget_s and require_runnable(topology, spec.topology).system is None:
            message = f"{spec.topology} is not a System"
            raise SpecError([Problem(file=spec.name, field="budget", message=message, allowed="cycles")])
        return msgspec.structs.replace(spec, revision=find_commit(spec))
    elif isinstance(spec, Fidelity):
        return _fidelity_with_programs(spec)
    elif isinstance(spec, Comparison):
        return programs.with_programs(spec)
    located = {name: require_runnable(topology, name) for name, topology in spec.topologies.items()}
    return msgspec.structs.replace(spec, topologies=located)


def _fidelity_with_programs(spec: F) -> F:
    assert spec.real is not None
    if spec.recorded is None:
        return msgspec.structs.replace(spec, real=with_programs(spec.real))
    from ha.bench.fidelity import read_recording  # noqa: PLC0415  (slow to import)

    read_recording(spec)
    return spec
