"""Checks and completes the fields of `ha.spec.operators`."""

from __future__ import annotations

from pathlib import Path
from typing import TypeVar

from msgspec.structs import replace

from ha.spec.manifests import read_manifests
from ha.spec.model import Experiment, Topology
from ha.spec.problems import Problems, Report, SpecError, join

_S = TypeVar("_S", Topology, Experiment)


def with_manifests(spec: _S, file: Path, problems: Problems, path: str) -> _S:
    """Return `spec` with absolute paths, and report the problems of its manifests. `path`: its field in the file."""
    absolute = [str(file.parent.absolute() / name) for name in spec.manifests]
    for i, name in enumerate(absolute):
        try:
            read_manifests([name])
        except SpecError as error:
            problems.report(join(path, f"manifests[{i}]"), f"{spec.manifests[i]!r} is not valid: its problems follow")
            problems.found.extend(error.problems)
    return replace(spec, manifests=absolute)


def check_has_api(topology: Topology, spec: Topology | Experiment, report: Report) -> None:
    """Report the fields of `spec` that need an API server, if the topology has none."""
    if topology.store_alone and spec.manifests:
        report("manifests", f"{topology.name!r} has no API server", allowed="a topology with a control plane")
