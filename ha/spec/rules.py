"""Rules that types cannot express: impossible clusters, schedules that do not fit, targets that do not exist.

There are rules for a topology, for an experiment, and for both together (`combination`), where targets are checked
against the nodes of the topology. Rules report their problems and never raise, so that a file gets all of them at once.
`advice` is about files that are valid but unwise.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from itertools import combinations, pairwise

from ha.spec import expect_rules, faults, step_rules
from ha.spec.custom import rules as system_rules
from ha.spec.durations import format_duration
from ha.spec.expect import Bound
from ha.spec.kubernetes import front_rules, operator_rules
from ha.spec.kubernetes.certificates import check_certificates, check_expiry_time
from ha.spec.kubernetes.engines import REAL_ENGINES, default_engine, engine_of, real_engines
from ha.spec.kubernetes.flags import check_flags, with_etcd_flags
from ha.spec.model import Experiment, Fault, Scenario, ScenarioFile, Target, Topology, Workload
from ha.spec.problems import Report, join_or, nearest, report_duplicates
from ha.spec.site_faults import side_of_clients
from ha.spec.sites import Site, check_sites
from ha.spec.target_rules import check_target
from ha.spec.targets import Targets, count_taken, is_fixed
from ha.spec.timings import Timings, nearest_preset
from ha.spec.vocabulary import CLIENTS, Phase, SafetyChecker
from ha.spec.workload_kinds import WORKLOADS
from ha.spec.workloads import SYSTEM_ONLY, check_measurable, check_on_kubernetes, check_workload_fields

_CHECKERS_OF_API: Collection[SafetyChecker] = ("watch-cache", "takeovers", "pods", "ejection")
_PHASES_OF_API: Collection[Phase] = (
    "controller_manager_takeover",
    "scheduler_takeover",
    "node_not_ready",
    "pods_running_elsewhere",
)

_FROM_CLIENTS = Target(select=CLIENTS)


# ---- a topology


def topology(spec: Topology, report: Report) -> None:
    check_sites(spec.sites, spec.node_roles, report, can_grow=spec.system is None)
    if spec.system is not None:
        system_rules.system(spec.system, report)
        return
    roles = [group.role for group in spec.nodes]
    report_duplicates(roles, "nodes", "role", report, field=".role")
    if "control-plane" not in roles and set(roles) != {"etcd"}:
        report("nodes", "no node has the role control-plane", allowed="at least one, or nodes of role etcd only")
    if spec.etcd.topology == "stacked" and "etcd" in roles:
        message = "stacked etcd runs on the control-plane nodes"
        allowed = "etcd: {topology: external}, or no nodes of role etcd"
        report(f"nodes[{roles.index('etcd')}].role", message, allowed=allowed)
    if spec.etcd.topology == "external" and "etcd" not in roles:
        report("etcd.topology", "no node has the role etcd", allowed="nodes of role etcd, or topology: stacked")
    front_rules.topology(spec, report)
    _check_timings(with_etcd_flags(spec).timings, report)
    _check_engines(spec, report)
    check_certificates(spec, None, report)
    operator_rules.topology(spec, report)


def _check_engines(spec: Topology, report: Report) -> None:
    if engine_of(spec, "etcd").is_real:
        _check_real_etcd(spec, report)
    if engine_of(spec, "load_balancer").is_real and not spec.count("load-balancer"):
        allowed = "several control-plane nodes, a node of role load-balancer, or engine: embedded"
        report("load_balancer.engine", f"{spec.name!r} has no load balancer", allowed=allowed)
    _check_control_plane(spec, report)
    _check_versions(spec, report)
    check_flags(spec, report)
    for field in ("etcd", "load_balancer", "virtual_ip"):
        if getattr(spec, field).binary is not None and not (engine := engine_of(spec, field)).is_real:
            real = join_or([name for name, one in REAL_ENGINES.items() if one.field == field])
            message = f"the engine {engine.name} has no executable"
            report(f"{field}.binary", message, allowed=f"engine: {real}, or no binary")


def _check_control_plane(spec: Topology, report: Report) -> None:
    chosen = spec.control_plane
    if not engine_of(spec, "control_plane").is_real:
        for name in ("version", "directory"):
            if getattr(chosen, name):
                report(f"control_plane.{name}", "the embedded control plane has none", allowed="engine: kubernetes")
        return
    if spec.store_alone:
        report("control_plane.engine", f"{spec.name!r} has no control plane", allowed="nodes of role control-plane")
    if spec.network != "namespaces":
        report("network", "the real API server rejects loopback addresses", allowed="namespaces")
    if spec.insecure:
        report("security", "the real API server serves only TLS", allowed="tls")


def _check_versions(spec: Topology, report: Report) -> None:
    for field, examples in (("control_plane", '"1.34" or "1.34.3"'), ("etcd", '"3.5" or "3.5.1"')):
        version = getattr(spec, field).version
        if version is not None and not re.fullmatch(r"v?\d+\.\d+(\.\d+)?", version):
            report(f"{field}.version", f"found {version!r}", allowed=f"a version such as {examples}")
    if spec.etcd.version is not None and not (engine := engine_of(spec, "etcd")).is_real:
        report("etcd.version", f"the engine {engine.name} has none", allowed="engine: etcd, or no version")


def _check_real_etcd(spec: Topology, report: Report) -> None:
    """Report settings that the real etcd does not have."""
    if spec.etcd.reads != "engine":
        allowed = "engine, because the real etcd always uses ReadIndex"
        report("etcd.reads", f"found {spec.etcd.reads!r}", allowed=allowed)
    for name in ("etcd_heartbeat", "etcd_election"):
        found_s = getattr(spec.timings, name)
        if abs(found_s * 1000 - round(found_s * 1000)) > 1e-6 or not 0.001 <= found_s <= 50:
            _report_timing(report, name, found_s, "whole milliseconds up to 50s, like the flags of etcd")


def _check_timings(timings: Timings, report: Report) -> None:
    """Report combinations that etcd and client-go reject as well."""
    if timings.etcd_election < 5 * timings.etcd_heartbeat:
        least = format_duration(5 * timings.etcd_heartbeat)
        _report_timing(report, "etcd_election", timings.etcd_election, f"at least five heartbeats ({least})")
    if timings.lease_duration <= timings.lease_renew_deadline:
        least = format_duration(timings.lease_renew_deadline)
        _report_timing(report, "lease_duration", timings.lease_duration, f"more than lease_renew_deadline ({least})")
    if timings.lease_renew_deadline <= 1.2 * timings.lease_retry_period:
        least = format_duration(1.2 * timings.lease_retry_period)
        found_s = timings.lease_renew_deadline
        _report_timing(report, "lease_renew_deadline", found_s, f"more than 1.2 times lease_retry_period ({least})")
    if timings.container_backoff_max < timings.container_backoff:
        least = format_duration(timings.container_backoff)
        found_s = timings.container_backoff_max
        _report_timing(report, "container_backoff_max", found_s, f"at least container_backoff ({least})")


def _report_timing(report: Report, name: str, found_s: float, allowed: str) -> None:
    report(f"timings.{name}", f"found {format_duration(found_s)}", allowed=allowed)


# ---- an experiment


def experiment(spec: Experiment, present: Collection[str], report: Report) -> None:
    """Check schedule and expectations. `present`: the paths of all fields that the file sets."""
    report_duplicates(spec.topologies, "topologies", "topology", report)
    check_workload_fields(spec.workloads, "workloads", present, report)
    for i, fault in enumerate(spec.faults):
        _check_schedule(spec, i, fault, present, report)
        faults.check_fields(fault, f"faults[{i}]", report)
    step_rules.experiment(spec, report)
    for path, bound in _bounds(spec):
        _check_bound(path, bound, report)
    check_measurable(spec, report)
    expect_rules.experiment(spec, report)
    check_expiry_time(spec, report)
    if "rigs" in spec.internals and "monitors" not in spec.internals:
        report("internals", "found rigs without monitors", allowed="[monitors, rigs], or no rigs")
    if spec.expect.recovery and not spec.faults:
        report("expect.recovery", "there is no fault to recover from", allowed="at least one fault")
    claimed = spec.expect.expected_violation
    if claimed is not None and claimed.by == "committed" and claimed.engine in REAL_ENGINES:
        message = "the checker committed needs digests of the log, which the real etcd does not have"
        report(f"{spec.expect.violation_path}.by", message, allowed="another checker or another engine")
    if spec.liveness is not None:
        report_duplicates(spec.liveness.core, "liveness.core", "node", report)


def _check_schedule(spec: Experiment, i: int, fault: Fault, present: Collection[str], report: Report) -> None:
    if fault.after_step is not None:
        return  # the load lasts until it has ended
    end = format_duration(spec.duration_s)
    if fault.at_s == 0 and fault.when is None:
        message = "found 0s" if f"faults[{i}].at" in present else "is missing"
        report(f"faults[{i}].at", message, allowed="some time after the start of the load, such as 1s; or 'when'")
    if fault.when is not None and fault.every_s is not None:
        report(f"faults[{i}].every", "a fault with 'when' is injected once", allowed="no 'every', or no 'when'")
    if fault.at_s >= spec.duration_s:
        report(f"faults[{i}].at", f"found {format_duration(fault.at_s)}", allowed=f"before the load ends at {end}")
    elif fault.for_s is not None and fault.at_s + fault.for_s > spec.duration_s:
        over = format_duration(fault.at_s + fault.for_s)
        report(f"faults[{i}].for", f"the fault would last until {over}", allowed=f"until the load ends at {end}")
    if fault.every_s is None or fault.fault in faults.INSTANT or fault.is_permanent:
        return
    if fault.for_s is None:
        report(f"faults[{i}].for", "is missing: 'every' requires it")
    elif fault.for_s >= fault.every_s:
        found, least = format_duration(fault.every_s), format_duration(fault.for_s)
        report(f"faults[{i}].every", f"found {found}", allowed=f"longer than 'for' ({least})")


def hits_a_target_twice(spec: Experiment) -> bool:
    """Report whether two faults of processes hit the same named target at the same time."""
    named = [fault for fault in spec.faults if fault.fault in faults.OF_PROCESSES and is_fixed(fault.target)]
    return any(a.target == b.target and _overlap(a, b, spec.duration_s) for a, b in combinations(named, 2))


def _overlap(a: Fault, b: Fault, duration_s: float) -> bool:
    def end_s(fault: Fault) -> float:
        if fault.when is not None:
            return duration_s
        if fault.fault in faults.INSTANT:
            return fault.at_s
        return duration_s if fault.for_s is None else fault.at_s + fault.for_s

    return a.at_s < end_s(b) and b.at_s < end_s(a)


def _bounds(spec: Experiment) -> Iterator[tuple[str, Bound]]:
    sections = ("unavailability", "unavailability_with_virtual_ip")
    outages = {f"expect.{name}.{group}": one for name in sections for group, one in getattr(spec.expect, name).items()}
    for path, bounds in outages.items():
        named = {"longest": bounds.longest, "total": bounds.total, "single_client": bounds.single_client}
        yield from ((f"{path}.{name}", bound) for name, bound in named.items() if bound)
    for group, limits in spec.expect.degradation.items():
        path = f"expect.degradation.{group}"
        yield from ((f"{path}.{n}", b) for n, b in [("longest", limits.longest), ("total", limits.total)] if b)
    for phase, bound in spec.expect.recovery.items():
        yield f"expect.recovery.{phase}", bound
    if spec.expect.split_brain is not None:
        yield "expect.split_brain", spec.expect.split_brain
    yield from expect_rules.bounds(spec.expect)


def _check_bound(path: str, bound: Bound, report: Report) -> None:
    if bound.at_most_s is None and bound.at_least_s is None:
        report(path, "sets no limit", allowed="at_most, at_least or both")
    elif bound.at_most_s is not None and bound.at_least_s is not None and bound.at_least_s > bound.at_most_s:
        least, most = format_duration(bound.at_least_s), format_duration(bound.at_most_s)
        report(path, f"at_least ({least}) is more than at_most ({most})", allowed="at_least <= at_most")


# ---- a topology and an experiment


def combination(topology: Topology, spec: Experiment, report: Report) -> None:
    """Report targets, workloads and expectations that the topology does not support."""
    operator_rules.check_has_api(topology, spec, report)
    expect_rules.combination(topology, spec, report)
    check_certificates(topology, spec, report)
    front_rules.combination(topology, spec, report)
    for i, fault in enumerate(step_rules.with_stand_ins(topology, spec)):
        _check_fault(topology, fault, f"faults[{i}]", report)
    step_rules.combination(topology, spec, report)
    if topology.system is not None:
        system_rules.experiment(topology.system, spec, report)
        return
    check_on_kubernetes(spec, report)
    if topology.store_alone:
        _check_needs_no_api(topology, spec, report)
    if spec.liveness is not None:
        _check_core(topology, spec.liveness.core, report)
    if "load_balancer_detection" in spec.expect.recovery and not topology.count("load-balancer"):
        message = f"topology {topology.name!r} has no load balancer"
        report("expect.recovery.load_balancer_detection", message, allowed="topologies with a load balancer")
    schedulable = topology.count("worker") or topology.count("control-plane")  # workers imply tainted control planes
    if "pods_running_elsewhere" in spec.expect.recovery and schedulable == 1:
        message = f"topology {topology.name!r} has only one node that runs Pods"
        report("expect.recovery.pods_running_elsewhere", message, allowed="topologies with two or more")


def manual_fault(topology: Topology, fault: Fault, report: Report, nodes: Collection[str] | None = None) -> None:
    """Check a fault that is injected by hand into a cluster that stays up. Fields are those of the fault.

    `nodes`: those that the cluster has now. None: any spare machine may have been added.
    """
    path = "faults[0]."

    def report_field(field: str, message: str, *, allowed: str = "", near: str = "") -> None:
        if field.startswith(path) and field != f"{path}at":
            report(field.removeprefix(path), message, allowed=allowed, near=near)

    alone = Experiment(
        name="by-hand",
        claim="None.",
        topologies=[topology.name],
        duration_s=1e9,
        workloads=[Workload(type="register")],
        faults=[fault],
        steps=step_rules.adding_spares(topology, nodes),
    )
    if fault.source == _FROM_CLIENTS:
        report("from", "only a run has clients that a fault can reach", allowed="nodes")
    experiment(alone, (), report_field)
    combination(topology, alone, report_field)


def _check_fault(topology: Topology, fault: Fault, path: str, report: Report) -> None:
    targets = Targets.of(topology)
    check_target(topology, targets, fault.target, f"{path}.target", report)
    if fault.source is not None and fault.source != _FROM_CLIENTS:
        check_target(topology, targets, fault.source, f"{path}.from", report)
    hit, others = targets.candidates(fault.target.select), _other_ends(targets, fault)
    faults.check_moment(fault, targets.components(targets.nodes), topology, path, report)
    faults.check_node_count(fault, targets.taken(fault.target), topology, path, report)
    if targets.count(fault.target.select):
        faults.check_disks(fault, [targets.nodes[name].role for name in hit], topology, path, report)
    faults.check_real_engines(fault, targets, topology, path, report)
    operator_rules.check_fault(topology, fault, hit, path, report)
    hits_all = hit and (len(hit) == 1 or is_fixed(fault.target))
    if hits_all and others:
        faults.check_other_end(fault, hit, others, path, report)
    if fault.is_within_target and targets.count(fault.target.select) == 1 and not hits_all:
        report(f"{path}.from", "one node has no link to itself", allowed="nodes outside the target")
    if fault.source is not None and not (hits_all and set(others) <= set(hit)):
        _check_source_count(targets, fault.target, fault.source, f"{path}.from", report)


def _check_source_count(targets: Targets, target: Target, source: Target, path: str, report: Report) -> None:
    """Report a `from` that takes none of the nodes that the target leaves, whichever nodes the target takes."""
    selected, taken = targets.count(source.select), targets.taken(target)
    if source.select == target.select:
        left = selected - taken
    else:
        hit, others = set(targets.candidates(target.select)), set(targets.candidates(source.select))
        left = min(selected, len(others) - max(0, taken - len(hit - others)))
    is_reported = (source.select == target.select and target.take == "all") or not targets.taken(source)
    if source.take == "minority" and left > 0 and not is_reported and not count_taken(source, left):
        message = f"only {left} of these nodes are outside the target, and they have no minority"
        report(f"{path}.take", message, allowed="one, majority or all")
    elif source.select == target.select and not left and not is_reported:
        report(path, "all of these nodes are in the target", allowed="nodes outside the target")


def _other_ends(targets: Targets, fault: Fault) -> list[str]:
    """Return the names of all nodes that may be at the other end of the fault's links."""
    return targets.candidates("all" if fault.source is None else fault.source.select)


def hits_member_links(topology: Topology, spec: Experiment) -> bool:
    """Report whether a fault may hit a link between two etcd members."""
    targets = Targets.of(topology)
    members = set(targets.candidates("etcd"))
    for fault in step_rules.with_stand_ins(topology, spec):
        near = members.intersection(targets.candidates(fault.target.select))
        far = members.intersection(_other_ends(targets, fault))
        if faults.FAULT_KINDS[fault.fault].link and near and far and len(near | far) > 1:
            return True
    return False


def _check_core(topology: Topology, core: Sequence[str], report: Report) -> None:
    """Report a core with unknown nodes, or one that could not serve."""
    roles = topology.node_roles
    for i, node in enumerate(core):
        if node not in roles:
            message = f"topology {topology.name!r} has no node {node!r}"
            report(f"liveness.core[{i}]", message, allowed=", ".join(roles), near=nearest(node, roles))
    members = topology.names(topology.etcd_role)
    quorum = len(members) // 2 + 1
    found = len(set(members) & set(core))
    if found < quorum:
        allowed = f"at least {quorum} of {', '.join(members)}"
        report("liveness.core", f"has no quorum: {found} of {len(members)} etcd members", allowed=allowed)
    for names, what in (
        (topology.names("control-plane"), "API server"),
        (topology.names("load-balancer"), "load balancer"),
    ):
        if names and not set(names) & set(core):
            report("liveness.core", f"has no {what}", allowed=f"a core with {join_or(names)}")


def _check_needs_no_api(topology: Topology, spec: Experiment, report: Report) -> None:
    message = f"topology {topology.name!r} has no control plane"
    able = join_or([name for name, kind in WORKLOADS.items() if not kind.api and name not in SYSTEM_ONLY])
    for i, workload in enumerate(spec.workloads):
        if WORKLOADS[workload.type].api:
            allowed = f"{able}; or a topology with a control plane"
            report(f"workloads[{i}].type", f"{message} for a {workload.type} workload", allowed=allowed)
    claimed = spec.expect.expected_violation
    if claimed is not None and claimed.by in _CHECKERS_OF_API:
        allowed = "another checker, or a topology with a control plane"
        report(f"{spec.expect.violation_path}.by", f"{message} for the checker {claimed.by}", allowed=allowed)
    for phase in _PHASES_OF_API:
        if phase in spec.expect.recovery:
            report(f"expect.recovery.{phase}", message, allowed="raft_election, first_write")


# ---- a scenario


def scenario(spec: Scenario | ScenarioFile, report: Report) -> None:
    if spec.world != "sim":
        if spec.mutant is not None:
            report("mutant", "a mutant can only be planted in the simulated world", allowed="world: sim")
        if spec.branches:
            report("branches", "only a simulation can branch", allowed="world: sim")
        if isinstance(spec.experiment, Experiment) and spec.experiment.internals:
            report(
                "experiment.internals", "only a simulation supports monitors and small buffers", allowed="world: sim"
            )
    for i, (earlier, later) in enumerate(pairwise(spec.branches), start=1):
        if later.at_s < earlier.at_s:
            report(f"branches[{i}].at", "a branch is earlier than the one before it", allowed="ascending times")
    for i, branch in enumerate(spec.branches):
        if isinstance(spec.experiment, Experiment) and branch.at_s > spec.experiment.duration_s:
            allowed = f"before the load ends at {format_duration(spec.experiment.duration_s)}"
            report(f"branches[{i}].at", f"found {format_duration(branch.at_s)}", allowed=allowed)


def on_loopback(spec: Experiment, report: Report, sites: Sequence[Site] = ()) -> None:
    """Report faults that need a network of namespaces, or a simulation."""
    for i, fault in enumerate(spec.faults):
        if fault.source == _FROM_CLIENTS or side_of_clients(sites, fault):
            allowed = "nodes; or run it with --network namespaces or --world sim"
            report(f"faults[{i}].from", "on loopback no fault reaches the clients", allowed=allowed)


def simulated(topology: Topology, report: Report, path: str | None = None) -> None:
    """Report programs that cannot run in virtual time. `path`: the field that chooses the topology, if any."""
    if topology.system is not None:
        message = f"the programs of the System {topology.name!r} cannot run in the simulated world"
        report(path or "world", message, allowed="world: real")
    if topology.programs:
        message = f"the programs of {topology.name!r} cannot run in the simulated world"
        report(path or "programs", message, allowed="world: real, or no programs")
    for engine in real_engines(topology):
        message = f"the real {engine.title} of {topology.name!r} cannot run in the simulated world"
        allowed = f"world: real, or engine: {default_engine(engine.field)}"
        report(path or f"{engine.field}.engine", message, allowed=allowed)


# ---- valid, but unwise


def advice(scenario: Scenario) -> list[str]:
    """Return notes for the author of a valid scenario."""
    topology, spec = scenario.topology, scenario.experiment
    if topology.system is not None:
        return system_rules.advice(topology.system, spec)
    members = topology.count(topology.etcd_role)
    notes = []
    if members % 2 == 0:
        notes.append(f"{members} etcd members tolerate no more failures than {members - 1}")
    has_paths = any("/" in name or name.endswith((".yaml", ".yml")) for name in spec.topologies)  # maybe to this one
    if topology.name not in spec.topologies and not has_paths:
        notes.append(f"{spec.name} makes its claim for {', '.join(spec.topologies)}, not for {topology.name}")
    if (claimed := spec.expect.expected_violation) and claimed.engine not in (None, topology.etcd.engine):
        notes.append(f"{spec.name} expects a violation of {claimed.engine}; {topology.etcd.engine} must have none")
    if topology.control_plane.engine == "kubernetes" and nearest_preset(topology.timings) == "fast":
        notes.append("a real API server starts no sooner with fast timings, and drops a silent member no sooner")
    for i, fault in enumerate(spec.faults):
        if (lost := wiped_majority(topology, fault)) is not None:
            notes.append(f"faults[{i}] {lost}")
    return notes


def hints(experiment: Experiment) -> list[str]:
    """Return notes on faults that may not do what their author expects."""
    return [
        f"faults[{i}]: {faults.crash_hint(fault)}"
        for i, fault in enumerate(experiment.faults)
        if faults.is_crash(fault) and fault.for_s is not None
    ]


def wiped_majority(topology: Topology, fault: Fault) -> str | None:
    """Return what a fault does that wipes the disks of a majority, as the predicate of a sentence."""
    members = topology.count(topology.etcd_role)
    wiped = Targets.of(topology).taken(fault.target)
    comes_back_empty = fault.fault == "wipe-disk" and not fault.is_permanent
    if not comes_back_empty or topology.system is not None or members - wiped >= members // 2 + 1:
        return None
    return (
        f"wipes the disks of {wiped} of {members} etcd members of {topology.name} at once. Without a majority that "
        "still has its data, acknowledged writes are lost or stay unavailable"
    )
