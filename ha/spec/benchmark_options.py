"""Apply the options that change a topology, such as ``--real``, to the topologies of a benchmark."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import msgspec

from ha.spec import rules
from ha.spec.benchmarks import Benchmark, MeasureName, below
from ha.spec.comparison import Comparison
from ha.spec.document import Document
from ha.spec.limits import check_benchmark
from ha.spec.model import Topology
from ha.spec.override import override_topology, without_tls
from ha.spec.problems import Problem, Problems, SpecError, join_or

_FIELDS = ("engine", "timings", "behaviour")
"""The options that are also fields of some measures."""
_STORE_OPTIONS = ("engine", "network")
_LIMITED: Mapping[MeasureName, tuple[str, tuple[str, ...]]] = {
    "checker": ("starts no cluster", ()),
    "failover": ("compares our store with the real etcd, with the settings of each case", _STORE_OPTIONS),
    "fidelity": ("always compares the simulation with the real programs, with upstream timings and behaviour", ()),
    "load-balancer": ("always compares our load balancer with HAProxy, without a cluster", ("timings",)),
    "mutants": ("searches for bugs of our components in the simulation", ()),
    "network": ("starts no cluster", ()),
    "release": ("runs the same commands in two versions of ha", ()),
    "simulation-speed": ("simulates our components, with the timings of each case", ("behaviour",)),
    "store-throughput": ("always compares our store with the real etcd", (*_STORE_OPTIONS, "behaviour", "timings")),
    "verdicts": ("runs its files as they are", ()),
}
"""The measures that do not take every option: the reason, and the options that they take."""


def with_options(document: Document, options: Mapping[str, Any], **fields: object) -> Benchmark:
    """Return the benchmark of a file with other topologies, and other values of `fields`. Raises SpecError.

    `options` are arguments of `override_topology`. They take precedence over the fields of the file.
    """
    spec = document.spec
    assert isinstance(spec, Benchmark)
    _check_options(spec, options, str(document.path))
    if isinstance(spec, Comparison) and spec.programs == "real":  # the field would override the options
        chosen = {name: value for name in _FIELDS if (value := getattr(spec, name)) is not None}
        options, spec = {"real": True, **chosen, **options}, msgspec.structs.replace(spec, programs=None)
    topologies = {}
    for field, name in spec.references().items():
        written = document.references[field].spec  # it still has its TLS, which a real API server needs
        assert isinstance(written, Topology)
        written.rules.check_options(options, str(document.references[field].path))
        topology = override_topology(written, **options)
        topologies[name] = topology if spec.uses_tls else without_tls(topology)
    implied = {"engine": "etcd", "timings": "upstream"} if options.get("real") else {}
    own = {name: value for name, value in {**implied, **options}.items() if name in _FIELDS and hasattr(spec, name)}
    spec = msgspec.structs.replace(spec, topologies=topologies, **own, **fields)
    problems = Problems(str(document.path), document.lines)
    for field, name in spec.references().items():
        rules.topology(topologies[name], below(field, problems.report))
    problems.raise_any()
    spec.check(document.lines, problems.report)
    problems.raise_any()
    check_benchmark(spec, problems.report)
    problems.raise_any()
    return spec


def _check_options(spec: Benchmark, options: Mapping[str, Any], file: str) -> None:
    if spec.measure not in _LIMITED:
        return
    reason, taken = _LIMITED[spec.measure]
    allowed = join_or([_flag(name) for name in taken]) if taken else "no option that changes a topology"
    message = f"does not apply, because the measure {spec.measure} {reason}"
    if refused := [name for name in options if name not in taken]:
        raise SpecError([Problem(file=file, field=_flag(name), message=message, allowed=allowed) for name in refused])


def _flag(option: str) -> str:
    return f"--{option.replace('_', '-')}"
