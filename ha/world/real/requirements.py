"""What a topology needs from this machine. Commands check it before they create any file."""

from __future__ import annotations

from functools import cache
from pathlib import Path

from msgspec.structs import replace

from ha.spec import Topology
from ha.spec.operator_rules import as_system, field_in_program
from ha.spec.problems import SpecError
from ha.world.real.external_programs import locate_programs
from ha.world.real.namespaces.probe import require_namespaces
from ha.world.real.system_programs import check_executables

_require_namespaces_once = cache(require_namespaces)


def require_programs(topology: Topology, path: Path | str) -> Topology:
    """Return the topology with the paths of its real programs, if this machine can run it. `path`: its file.

    Raises SpecError if a program is missing, and NamespacesRefusedError if the machine refuses the network.
    """
    if topology.system is not None:
        check_executables(topology.system, path)
    _check_user_programs(topology, path)
    located = locate_programs(topology, path)
    if topology.network == "namespaces":
        _require_namespaces_once()
    return located


def _check_user_programs(topology: Topology, path: Path | str) -> None:
    for i, program in enumerate(topology.programs):
        try:
            check_executables(as_system(topology, program), path)
        except SpecError as error:
            raise SpecError(replace(one, field=field_in_program(i, one.field)) for one in error.problems) from None
