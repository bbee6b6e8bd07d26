"""What a topology needs from this machine. Commands check it before they create any file."""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from pathlib import Path

from msgspec.structs import replace

from ha.spec import Topology
from ha.spec.problems import Problem, SpecError
from ha.spec.vocabulary import FaultName
from ha.world.real import seccomp
from ha.world.real.external_programs import locate_programs
from ha.world.real.namespaces.probe import require_namespaces
from ha.world.real.system_programs import check_executables

_OF_SYNCS = ("slow-disk", "disk-error")
_require_namespaces_once = cache(require_namespaces)


def require_programs(topology: Topology, path: Path | str) -> Topology:
    """Return the topology with the paths of its real programs, if this machine can run it. `path`: its file.

    Raises SpecError if a program is missing, and NamespacesRefusedError if the machine refuses the network.
    """
    for program, field_in_file in topology.rules.user_programs():
        try:
            check_executables(program, path)
        except SpecError as error:
            raise SpecError(replace(one, field=field_in_file(one.field)) for one in error.problems) from None
    located = locate_programs(topology, path)
    if topology.network == "namespaces":
        _require_namespaces_once()
    return located


def require_faults(topology: Topology, faults: Iterable[FaultName], path: Path | str) -> None:
    """Raise SpecError if this machine cannot apply one of the faults to the real programs of a topology."""
    of_disks = [name for name in faults if name in _OF_SYNCS]
    if of_disks and topology.rules.has_foreign_store() and (refusal := seccomp.probe()) is not None:
        message = f"{of_disks[0]} cannot reach a real program on this machine: {refusal}"
        allowed = "other faults, or a machine that allows a seccomp listener; in WSL2, set networkingMode=nat"
        raise SpecError([Problem(file=str(path), field="faults", message=message, allowed=allowed)])
