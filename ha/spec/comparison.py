"""The Benchmark with ``measure: comparison``: what failures cost on several topologies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from math import inf
from typing import Annotated, ClassVar, Literal

import msgspec
from msgspec import Meta, field

from ha.spec import rules
from ha.spec.benchmarks import TIMINGS, Benchmark, below
from ha.spec.expect import Expect
from ha.spec.faults import FAULT_KINDS, INSTANT, is_crash
from ha.spec.kubernetes.front_files import front_delay_s
from ha.spec.model import Experiment, Fault, Scenario, Topology, Workload
from ha.spec.override import fit_timings, override_topology, scale_rates, scale_times, without_tls
from ha.spec.problems import Problems, Report, report_duplicates
from ha.spec.timings import UPSTREAM, Timings, frozen_restart_s, nearest_preset, time_factor
from ha.spec.vocabulary import Behaviour, Engine, TimingsPreset, WorldName
from ha.spec.workload_kinds import WORKLOADS
from ha.spec.workloads import check_workload_fields

_RATE_FACTORS = {"fast": 1.0, "upstream": 0.2}
"""By timings. Runs with upstream timings take ten times as long, but a tenth of the rate would miss short outages."""
_SIMULATED_RATE_FACTOR_MAX = 0.5
"""Requests are a large part of the cost of a simulation."""
_WARM_UP_S = {("fast", "real"): 1.3, ("fast", "sim"): 0.5, ("upstream", "real"): 4.0, ("upstream", "sim"): 4.0}
"""How long the clients run before the first fault. Real processes are slow at first."""
_STARTUP_PROBE_S = 1.3
"""Until every startup probe has passed. Only then can a liveness probe free the clients of a useless API server."""
_OBSERVE_S = 0.05
"""Interval at which the cluster is observed, with fast timings."""

_MARGIN = 1.05
"""An outage begins a little after its fault, so the fault must be longer than a takeover."""
_ROLLOUT_S = 1.0
"""A rollout on a healthy cluster takes less."""
_BALANCER_INTERVALS = 10
"""Until kubeadm's load balancer removes a silent backend. Three checks must fail, each after an interval. One that is
under way waits five intervals for its response, and the others wait one for a connection."""
_WATCH_S = 45.0
"""client-go drops a silent connection after 30 s + 15 s."""
POD_GROUPS = ("rollout", "replacement")
"""The operation groups that need the controllers and the scheduler."""


class Settling(msgspec.Struct, frozen=True, kw_only=True):
    """When a fault ends. See `ha.experiment.settling`."""

    slow_s: float
    calm_s: float
    hold_s_min: float
    writes_s_max: float
    hold_s_max: float
    resume_s_max: float
    """How long the load waits for writes after the repair."""
    kept_s_max: float = 0.0
    """How long a fault lasts if only the clients that keep their connection still fail."""


class SettlingExperiment(Experiment, frozen=True, kw_only=True):
    """An experiment whose faults last until their effect is known. No file contains one."""

    settling: Settling


class ComparedFailure(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One row of a comparison."""

    title: Annotated[str, Meta(min_length=1, max_length=60, description="The failure in words.")]
    experiment: Annotated[
        str,
        Meta(
            description="The experiment that injects it: a name of the catalogue, or a path relative to this file. Its "
            "workloads and limits are not used. If it has steps, they run as written, and the row shows the cost of "
            "that repair."
        ),
    ]
    stacked: Annotated[
        str | None,
        Meta(
            description="The experiment for topologies with stacked etcd, if the same failure hits other machines "
            "there. Default: `experiment`."
        ),
    ] = None

    def experiment_on(self, shape: Topology) -> str:
        """Return the experiment for a topology, as the file names it."""
        return self.stacked if self.stacked is not None and shape.etcd.topology == "stacked" else self.experiment


class Comparison(Benchmark, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What each failure costs the users of several topologies. Each round runs every failure on every topology, with
    the same clients. The topologies take turns, so that a busy machine affects all of them.
    """

    topology_names: Annotated[
        list[str],
        Meta(min_length=1, description="The topologies: names of the catalogue, or paths relative to this file."),
    ] = field(name="of")
    failures: Annotated[list[ComparedFailure], Meta(min_length=1, description="The failures, most important first.")]
    workloads: Annotated[
        list[Workload],
        Meta(
            min_length=1,
            description="The clients of every run, with rates for fast timings. With upstream timings the rates "
            "are a fifth. Simulations with fast timings halve them. A System gets those of its promises, as written.",
        ),
    ]
    pace: Annotated[
        float,
        Meta(
            gt=0,
            le=10,
            description="Factor for the times of the experiments. Shorter failures allow more rounds. It does not "
            "shorten a fault below the time of a takeover and a rollout.",
        ),
    ] = 1.0
    hold: Annotated[
        Literal["as-written", "until-settled"],
        Meta(
            description="How long faults last. until-settled: until the clients have recovered, or no timeout of the "
            "cluster is pending; restarts proceed when the cluster is ready. Experiments whose faults repeat, wait for "
            "a moment or end at different times always run as written."
        ),
    ] = "as-written"
    full_rounds: Annotated[
        Annotated[int, Meta(ge=1)] | None,
        Meta(
            description="How many of the rounds are whole runs with all clients and checks. The others are short: they "
            "end as soon as writes and reads succeed, so they miss outages that begin later. Default: all."
        ),
    ] = None
    world: Annotated[WorldName, Meta(description="real: OS processes. sim: virtual time.")] = "real"
    engine: Annotated[
        Engine | None, Meta(description="What implements the store. Default: the engine of each topology.")
    ] = None
    timings: Annotated[TimingsPreset | None, Meta(description=TIMINGS)] = None
    programs: Annotated[
        Literal["real"] | None,
        Meta(description="As `--real`: Kubernetes, etcd, HAProxy and upstream timings. Default: as in each topology."),
    ] = None
    behaviour: Annotated[
        Behaviour | None, Meta(description="How the cluster reacts to failures. Default: that of each topology.")
    ] = None

    uses_tls: ClassVar[bool] = True
    """`shapes` removes it, unless the control plane is real."""

    def references(self) -> Mapping[str, str]:
        return {f"of[{i}]": name for i, name in enumerate(self.topology_names)}

    def experiment_references(self) -> Mapping[str, str]:
        common = {f"failures[{i}].experiment": failure.experiment for i, failure in enumerate(self.failures)}
        stacked = {f"failures[{i}].stacked": failure.stacked for i, failure in enumerate(self.failures)}
        return common | {field: name for field, name in stacked.items() if name is not None}

    @property
    def shapes(self) -> list[Topology]:
        """The topologies in order, with the programs, timings and behaviour of the comparison."""
        return [
            without_tls(
                override_topology(
                    self.topologies[name],
                    engine=self.engine,
                    timings=self.timings,
                    real=self.programs == "real",
                    behaviour=self.behaviour,
                )
            )
            for name in self.topology_names
        ]

    def scenario(self, shape: Topology, failure: ComparedFailure) -> Scenario:
        """Return the scenario that injects a failure into one of the `shapes`."""
        experiment = self.experiments[failure.experiment_on(shape)]
        if shape.system is not None:
            workloads = [one for one in self.workloads if one.type in shape.system.workload_types]
            paced = fit_timings(experiment, shape)
            paced = paced if paced.steps else _paced(paced, self.pace, 0.0)
            compared = msgspec.structs.replace(paced, workloads=workloads, expect=Expect(), liveness=None)
        else:
            compared = self._on_kubernetes(experiment, shape)
        return Scenario(
            name=f"{experiment.name}-on-{shape.name}"[:63].rstrip("-"),
            topology=shape,
            experiment=compared,
            world=self.world,
        )

    def _on_kubernetes(self, experiment: Experiment, shape: Topology) -> Experiment:
        slower = time_factor("fast", nearest_preset(shape.timings))
        rate_factor = _RATE_FACTORS[nearest_preset(shape.timings)]
        if self.world == "sim":
            rate_factor = min(rate_factor, _SIMULATED_RATE_FACTOR_MAX)
        fitted = fit_timings(experiment, shape)
        settles = self.hold == "until-settled" and _can_settle(fitted)
        fault_s_min = _MARGIN * _controllers_s(shape, _api_s(shape, fitted.faults))
        paced = fitted if settles else _paced(fitted, self.pace, fault_s_min)
        warm_up_s = _WARM_UP_S[nearest_preset(shape.timings), self.world]
        if any(one.connection == "kept" for one in self.workloads):
            warm_up_s = max(warm_up_s, _STARTUP_PROBE_S)
        compared = msgspec.structs.replace(
            fitted if fitted.steps else _begin_faults_at(paced, warm_up_s),
            workloads=scale_rates(self.workloads, rate_factor),
            observe_s=_OBSERVE_S * slower,
            expect=Expect(),
            liveness=None,
        )
        return _settling(compared, shape) if settles else compared

    def is_repair(self, failure: ComparedFailure) -> bool:
        return bool(self.experiments[failure.experiment].steps)

    @property
    def has_failures(self) -> bool:
        """Whether any row is not a repair."""
        return not all(map(self.is_repair, self.failures))

    @property
    def of_systems(self) -> bool:
        """Whether it compares users' systems. Their faults last as written, and all their rounds are full."""
        return any(shape.system is not None for shape in self.shapes)

    @property
    def first_short_round(self) -> int:
        """The index of the first short round, or `rounds` if there is none. A real control plane has none."""
        if self.of_systems or any(shape.control_plane.engine == "kubernetes" for shape in self.shapes):
            return self.rounds
        return min(self.rounds, self.full_rounds or self.rounds)

    def obstacle(self, shape: Topology, failure: ComparedFailure) -> str | None:
        """Return why a failure cannot be injected into a topology, or None if it can."""
        problems = Problems("")
        rules.combination(shape, self.scenario(shape, failure).experiment, problems.report)
        return problems.found[0].message if problems.found else None

    def check(self, present: Mapping[str, int], report: Report, /) -> None:
        report_duplicates(
            [shape.name for shape in self.shapes], "of", "name" if self.of_systems else "topology", report
        )
        report_duplicates([failure.title for failure in self.failures], "failures", "title", report, field=".title")
        for i, failure in enumerate(self.failures):
            if failure.stacked and bool(self.experiments[failure.stacked].steps) != self.is_repair(failure):
                message = f"only one of {failure.experiment!r} and {failure.stacked!r} has steps"
                report(f"failures[{i}].stacked", message, allowed="two experiments with steps, or two without")
        check_workload_fields(self.workloads, "workloads", present, report)
        if not any("write" in WORKLOADS[one.type].operations for one in self.workloads):
            report("workloads", "no workload writes", allowed="a workload that writes, such as create or register")
        if len({shape.system is None for shape in self.shapes}) > 1:
            report("of[0]", "a System cannot be compared with a Topology", allowed="only Systems, or only Topologies")
            return
        for i, shape in enumerate(self.shapes):
            rules.topology(shape, below(f"of[{i}]", report))
            if self.world == "sim":
                rules.simulated(shape, report, f"of[{i}]")
            obstacles = [self.obstacle(shape, failure) for failure in self.failures]
            if all(obstacles):
                message = f"no failure can be injected into {shape.name!r}: {obstacles[0]}"
                allowed = "a topology with a control plane" if shape.system is None else "failures that fit it"
                report(f"of[{i}]", message, allowed=allowed)


def slow_s(timings: Timings) -> float:
    """Return the latency above which a comparison counts a request as slow. A busy machine causes less."""
    return max(0.1, timings.etcd_election)


def takeover_s(topology: Topology, group: str, faults: Sequence[Fault] = (), *, pods_lost: bool = False) -> float:
    """Return the time within which an operation group recovers from survivable faults without a repair.

    Only a longer outage or degradation shows that a repair is needed. `pods_lost`: they hit a node that runs Pods.
    That of a user's system is unknown, so no outage shows it.
    """
    if topology.system is not None:
        return inf
    timings, api_s = topology.timings, _api_s(topology, faults)
    if group in ("write", "read", "cached-read"):
        return api_s
    watch_s = 0.0 if topology.is_hardened else _WATCH_S * time_factor("upstream", nearest_preset(timings))
    eviction_s = timings.node_monitor_grace + timings.node_monitor_period + timings.pod_eviction_toleration
    return _controllers_s(topology, max(api_s, watch_s)) + (eviction_s if pods_lost else 0.0)


def kept_takeover_s(topology: Topology, faults: Sequence[Fault]) -> float:
    """Return the time within which a client that keeps its connection leaves a useless API server.

    Its pings detect a silent server. One that still responds to them holds the client until the kubelet restarts it.
    """
    timings = topology.timings
    pings_s = _WATCH_S * time_factor("upstream", nearest_preset(timings))
    return max(pings_s + _api_s(topology, faults), frozen_restart_s(timings))


def _api_s(topology: Topology, faults: Sequence[Fault]) -> float:
    """The load balancer and the etcd clients detect a failure at the same time, so the slower one counts."""
    timings = topology.timings
    if topology.control_plane.engine == "kubernetes":  # its keepalive has no flag
        timings = msgspec.structs.replace(
            timings, etcd_keepalive=UPSTREAM.etcd_keepalive, etcd_keepalive_timeout=UPSTREAM.etcd_keepalive_timeout
        )
    if topology.is_hardened and topology.control_plane.engine == "embedded":
        detection_s = timings.load_balancer_check + timings.store_request_timeout
    else:
        balancer_s = _BALANCER_INTERVALS * timings.load_balancer_check
        detection_s = max([balancer_s, timings.etcd_keepalive_timeout, *(_unnoticed_s(timings, one) for one in faults)])
    if topology.count("load-balancer") > 1 and any(one.target.component == "load-balancer" for one in faults):
        detection_s = max(detection_s, 40 * time_factor("upstream", nearest_preset(timings)))  # keepalived's ten checks
    return max(detection_s, front_delay_s(topology)) + 2 * timings.etcd_election + timings.client_timeout


def _unnoticed_s(timings: Timings, fault: Fault) -> float:
    """Return the longest timer that may end the effect of a fault whose victim still acknowledges packets."""
    if fault.fault == "pause" and fault.target.component is not None:
        return frozen_restart_s(timings)
    is_silent = fault.fault == "partition" and fault.source is None
    if fault.fault == "pause" or (FAULT_KINDS[fault.fault].link and not is_silent):
        return timings.etcd_keepalive + timings.etcd_keepalive_timeout
    return 0.0


def _controllers_s(topology: Topology, api_s: float) -> float:
    return api_s + topology.timings.lease_duration + 2 * topology.timings.lease_retry_period + _ROLLOUT_S


def leaves_changes(experiment: Experiment) -> bool:
    """Report whether an experiment changes a cluster for good, so that no other one can use that cluster afterwards."""
    return bool(experiment.steps) or any(fault.is_permanent for fault in experiment.faults)


def _can_settle(experiment: Experiment) -> bool:
    """Report whether the faults are a series of restarts, or all last until the same time."""
    faults = experiment.faults
    if not faults or leaves_changes(experiment) or any(one.every_s or one.when is not None for one in faults):
        return False
    held = [one for one in faults if one.fault not in INSTANT and not is_crash(one)]
    return len({experiment.duration_s if one.for_s is None else round(one.at_s + one.for_s, 6) for one in held}) <= 1


def _settling(experiment: Experiment, topology: Topology) -> SettlingExperiment:
    timings, api_s = topology.timings, _api_s(topology, experiment.faults)
    rule = Settling(
        slow_s=slow_s(timings),
        calm_s=timings.client_timeout + 1.5 * timings.load_balancer_check,
        hold_s_min=timings.lease_renew_deadline,  # a leader that cannot renew its Lease has stopped by then
        writes_s_max=api_s + timings.client_timeout,  # a disturbance begins a little after its fault
        hold_s_max=_controllers_s(topology, api_s),
        resume_s_max=timings.node_monitor_grace + timings.container_backoff,
        kept_s_max=kept_takeover_s(topology, experiment.faults) + 2 * timings.client_timeout,
    )
    fields = msgspec.structs.asdict(experiment) | {
        "faults": [msgspec.structs.replace(one, for_s=None) for one in experiment.faults],
        "duration_s": max(one.at_s for one in experiment.faults) + rule.hold_s_max,
    }
    return SettlingExperiment(**fields, settling=rule)


def _paced(experiment: Experiment, pace: float, fault_s_min: float) -> Experiment:
    """Scale the times by `pace`, but shorten no fault below `fault_s_min`.

    All faults get the same factor, so they keep their order. The time after the last repair is scaled by `pace`.
    """
    held = [one for one in experiment.faults if one.fault not in INSTANT]
    lengths_s = [experiment.duration_s - one.at_s if one.for_s is None else one.for_s for one in held]
    factor = max([pace, *(min(1.0, fault_s_min / length_s) for length_s in lengths_s if length_s > 0)])
    scaled = scale_times(experiment, factor)
    if factor == pace or any(one.for_s is None for one in held) or any(one.every_s for one in experiment.faults):
        return scaled
    repaired_s = max(one.at_s + (one.for_s or 0.0) for one in experiment.faults)
    duration_s = repaired_s * factor + (experiment.duration_s - repaired_s) * pace
    return msgspec.structs.replace(scaled, duration_s=round(duration_s, 9))


def _begin_faults_at(experiment: Experiment, start_s: float) -> Experiment:
    """Shift the faults so that the first one is injected at `start_s`. Shorten the experiment accordingly."""
    shift_s = min((fault.at_s for fault in experiment.faults), default=start_s) - start_s
    faults = [msgspec.structs.replace(fault, at_s=round(fault.at_s - shift_s, 9)) for fault in experiment.faults]
    return msgspec.structs.replace(experiment, duration_s=round(experiment.duration_s - shift_s, 9), faults=faults)
