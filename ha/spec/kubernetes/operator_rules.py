"""Checks and completes the fields of `ha.spec.kubernetes.operators`."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path
from typing import TypeVar

from msgspec.structs import replace

from ha.spec.custom import rules as system_rules
from ha.spec.custom.system import ClientSpec, RoleSpec, SystemSpec
from ha.spec.faults import FAULT_KINDS
from ha.spec.kubernetes.manifests import read_manifests
from ha.spec.kubernetes.operators import Program
from ha.spec.kubernetes.targets import SELECTORS
from ha.spec.model import Experiment, Fault, Topology
from ha.spec.problems import Problems, Report, SpecError, join, report_duplicates
from ha.spec.rules import check_has_api
from ha.spec.targets import is_about_leader
from ha.spec.vocabulary import CLIENTS, COMPONENTS

_S = TypeVar("_S", Topology, Experiment)
_RESERVED = frozenset({*SELECTORS, *COMPONENTS, CLIENTS, "etcd-relay"})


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


def as_system(spec: Topology, program: Program) -> SystemSpec:
    """Return a System whose only role is the program, on the same nodes. It is checked, expanded and run like one.

    No client ever connects to it.
    """
    role = RoleSpec(count=program.count, command=program.command, env=program.env, ready=program.ready)
    roles: dict[str, RoleSpec] = {spec.role_of(program): role}
    client = ClientSpec(type="unused:Unused")
    return SystemSpec(name=program.name, roles=roles, client=client, promises=["linearizable"], here=program.here)


def field_in_program(i: int, field: str) -> str:
    """Return the field of a topology for a field ``roles.ROLE.…`` of `as_system`. `i`: the index of the program."""
    return ".".join([f"programs[{i}]", *field.split(".", 2)[2:]])


def topology(spec: Topology, report: Report) -> None:
    check_has_api(spec, spec, report)
    if not spec.programs:
        return
    if spec.store_alone:
        report("programs", f"{spec.name!r} has no API server", allowed="a topology with a control plane")
        return
    if spec.network != "namespaces":
        report("network", "on loopback, no fault of links reaches a program", allowed="namespaces")
    report_duplicates([program.name for program in spec.programs], "programs", "name", report, field=".name")
    for i, program in enumerate(spec.programs):
        _check_program(spec, i, report)
        system_rules.system(as_system(spec, program), partial(_report_in_program, report, i))


def _report_in_program(report: Report, i: int, field: str, message: str, *, allowed: str = "", near: str = "") -> None:
    report(field_in_program(i, field), message, allowed=allowed, near=near)


def _check_program(spec: Topology, i: int, report: Report) -> None:
    program, path = spec.programs[i], f"programs[{i}]"
    name, role = program.name, spec.role_of(program)
    if name in _RESERVED or name in spec.node_roles or is_about_leader(name):
        allowed = "a name other than that of a role, a node or a component, which does not end with leader or followers"
        report(f"{path}.name", f"{name!r} is already the name of a target or a process", allowed=allowed)
    if not spec.count(role):
        report(f"{path}.role", f"no node has the role {role}", allowed="control-plane")
    elif program.count > spec.count(role):
        allowed = f"at most {spec.count(role)}: one replica on each node of role {role}"
        report(f"{path}.count", f"found {program.count}", allowed=allowed)
    by_command = [
        one for one in spec.programs[: i + 1] if spec.role_of(one) == role and one.ready and one.ready.command
    ]
    if program in by_command[1:]:
        message = f"{by_command[0].name} already has such a probe on {role}-1"
        report(f"{path}.ready.command", message, allowed="tcp or http: a node runs one probe that is a command")


def check_fault(spec: Topology, fault: Fault, hit: Sequence[str], path: str, report: Report) -> None:
    """Report a fault of clocks on a node with a program. `hit`: the nodes that the fault may hit."""
    kind = FAULT_KINDS[fault.fault]
    found = [f"{program.name} on {node}" for node in hit for program in spec.programs_on(node)]
    if found and kind.ours_only and not kind.disk:
        message = f"the program {found[0]} does not support {fault.fault}, which {kind.ours_only}"
        report(f"{path}.target", message, allowed="other nodes, or a fault of processes or links")
