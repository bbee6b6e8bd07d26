"""Common statements and questions about highly available clusters, and the figures that confirm or refute them.

`STATEMENTS` is the table. Each statement has a function that examines one topology. The function returns None if the
comparison has no figure for the statement.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from statistics import median
from typing import NamedTuple, TypeAlias

import msgspec

from ha.history.comparison import ComparedTopology, ComparisonResult, FailureRun
from ha.report import text
from ha.report.comparison import cell, full_runs, outages

_API_GROUPS = ("write", "read", "cached-read")
_ABOUT = 2
"""Two times are about the same if their ratio is below this. etcd itself waits one to two election timeouts."""


class Answer(NamedTuple):
    """Whether a statement holds on one topology, and the figure that shows it."""

    holds: bool
    figure: str


Measure: TypeAlias = Callable[[ComparisonResult, ComparedTopology], Answer | None]


class Statement(msgspec.Struct, frozen=True, kw_only=True):
    words: str
    """A question ends with a question mark."""
    sources: dict[str, str]
    """Names and addresses of the pages that say or ask it."""
    measure: Measure = lambda _result, _shape: None
    """Examines one of the compared topologies."""
    measure_other: Callable[[FailureRun], Answer | None] = lambda _run: None
    """Examines the run of `experiment` in `ComparisonResult.other_runs`."""
    experiment: str = ""
    """The experiment that tests it. Empty: the whole comparison does."""


class Finding(NamedTuple):
    verdict: str
    figures: dict[str, str]
    """By topology."""


def examine(statement: Statement, result: ComparisonResult) -> Finding | None:
    """Return the verdict over all topologies, or None if this comparison has no figure for the statement."""
    answers = {shape.name: statement.measure(result, shape) for shape in result.topologies}
    for run in result.other_runs:
        if run.experiment == statement.experiment:
            answers[f"{run.topology}, simulated with the default timings"] = statement.measure_other(run)
    found = {name: answer for name, answer in answers.items() if answer is not None}
    if not found:
        return None
    holding = [name for name, answer in found.items() if answer.holds]
    yes, no = ("Yes", "No") if statement.words.endswith("?") else ("Holds", "Does not hold")
    verdict = no if not holding else yes if len(holding) == len(found) else f"Only on {' and '.join(holding)}"
    return Finding(verdict, {name: answer.figure for name, answer in found.items()})


# ---- examine one topology


def _goes_on(experiment: str, *groups: str) -> Measure:
    """Whether the groups have no outage until repair. A short failover is allowed."""

    def measure(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
        found = {group: outages(result, shape.name, experiment, group) for group in groups}
        seen = {group: one for group, one in found.items() if one.outages}
        if not seen:
            return None
        figure = ", ".join(f"{text.GROUPS[group]}: {one}" for group, one in seen.items())
        return Answer(all(one.survives for one in seen.values()), figure)

    return measure


def _is_unnoticed(experiment: str, etcd: str) -> Measure:
    """Whether the API served every request without an outage, on topologies with stacked or external etcd."""

    def measure(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
        runs = full_runs(result, shape.name, experiment)
        found = [one for run in runs for group, one in run.outages.items() if group in _API_GROUPS]
        if not found or shape.etcd != etcd:
            return None
        longest_s = max(one.longest_s for one in found)
        failed, sent = (sum(getattr(one, count) for one in found) for count in ("failed", "sent"))
        outage = f"longest outage {text.seconds(longest_s)}" if longest_s else "no outage"
        figure = f"{text.count(failed)} of {text.count(sent)} requests failed, {outage}"
        return Answer(not failed and not longest_s, figure)

    return measure


def _opposite(measure: Measure) -> Measure:
    def opposite(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
        found = measure(result, shape)
        return found and Answer(not found.holds, found.figure)

    return opposite


def _external_always_pays(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
    """Whether external etcd prevents an outage until repair in every failure."""
    stacked = next((one for one in result.topologies if one.etcd == "stacked"), None)
    if stacked is None or shape.etcd != "external":
        return None
    costs = [[cell(result, row, one.name) for one in (stacked, shape)] for row in result.rows]
    helps = [without.until_repair and with_it.survives for without, with_it in costs if with_it.outages]
    more = text.plural(shape.control_machines - stacked.control_machines, "more machine")
    figure = f"{more}; prevents an outage until repair in {sum(helps)} of {text.plural(len(helps), 'failure')}"
    return Answer(all(helps), figure) if helps else None


def _survives_the_loss(run: FailureRun) -> Answer | None:
    if "write" not in run.outages:
        return None
    is_down = run.outages["write"].until_repair
    effect = "stop until repair" if is_down else "continue"
    return Answer(not is_down, f"writes {effect} after the loss of {text.plural(len(run.machines), 'machine')}")


def _pods_move_within_a_minute(run: FailureRun) -> Answer | None:
    taken_s = run.recovery_s.get("pods_running_elsewhere")
    return None if taken_s is None else Answer(taken_s <= 60, f"they run elsewhere after {text.long_time(taken_s)}")


def _takes_an_election_timeout(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
    found = outages(result, shape.name, "kill-etcd-leader", "write")
    election_s = result.timings_s.get("etcd_election")
    if not found.outages or not election_s:
        return None
    ratio = found.median_s / election_s
    figure = f"{found}, {text.ratio(ratio)} the election timeout" if found.median_s else str(found)
    return Answer(1 / _ABOUT < ratio < _ABOUT, figure)


def _returns_after_power_cut(result: ComparisonResult, shape: ComparedTopology) -> Answer | None:
    found = [run for run in full_runs(result, shape.name, "cold-restart") if "write" in run.outages]
    if not found:
        return None
    lasting_s = [_writes_after_repair_s(run) for run in found]
    returned = all(run.verdict == "pass" for run in found)
    return Answer(returned, f"writes resumed {text.seconds(median(lasting_s))} after the power returned")


def _writes_after_repair_s(run: FailureRun) -> float:
    back_s = max(fault.end_s for fault in run.faults)
    return max([window.end_s - back_s for window in run.outages["write"].windows], default=0.0)


# ---- the table

_GITHUB = "https://github.com/"
_KUBENATIVES = "https://www.kubenatives.com/p/"

STATEMENTS: Sequence[Statement] = [
    Statement(
        words="Without a quorum the cluster is read-only.",
        sources={
            "Prometheus Operator runbooks": "https://runbooks.prometheus-operator.dev/runbooks/etcd/etcdinsufficientmembers/",
            "kubenatives.com": f"{_KUBENATIVES}kubernetes-ha-quorum-split-brain",
        },
        measure=_goes_on("lose-quorum-and-recover", "read", "cached-read"),
        experiment="lose-quorum-and-recover",
    ),
    Statement(
        words="External etcd is a good trade every time.",
        sources={"kubenatives.com": f"{_KUBENATIVES}stacked-vs-external-etcd-the-production"},
        measure=_external_always_pays,
    ),
    Statement(
        words="Two control planes are highly available.",
        sources={"k0s documentation": "https://docs.k0sproject.io/stable/high-availability/"},
        measure_other=_survives_the_loss,
        experiment="lose-one-of-two",
    ),
    Statement(
        words="An upgrade of a stacked control plane does not interrupt the API.",
        sources={"refuted in kubernetes/kubeadm#2991": f"{_GITHUB}kubernetes/kubeadm/issues/2991"},
        measure=_is_unnoticed("rolling-restart", "stacked"),
        experiment="rolling-restart",
    ),
    Statement(
        words="Five etcd members are safer than three.",
        sources={
            "Kubernetes documentation": "https://kubernetes.io/docs/tasks/administer-cluster/configure-upgrade-etcd/"
        },
        measure_other=_survives_the_loss,
        experiment="lose-two-of-five",
    ),
    Statement(
        words="When a node dies, its Pods run elsewhere within a minute.",
        sources={"asked in canonical/microk8s#1127": f"{_GITHUB}canonical/microk8s/issues/1127"},
        measure_other=_pods_move_within_a_minute,
        experiment="kill-worker",
    ),
    Statement(
        words="When the etcd leader dies, failover takes about an election timeout.",
        sources={"etcd documentation": "https://etcd.io/docs/latest/op-guide/failures/"},
        measure=_takes_an_election_timeout,
        experiment="kill-etcd-leader",
    ),
    Statement(
        words="A load balancer hides the loss of an API server.",
        sources={
            "VMware Tanzu": "https://tanzu.vmware.com/content/blog/"
            "exploring-kube-apiserver-load-balancers-for-on-premises-kubernetes-clusters"
        },
        measure=_is_unnoticed("kill-control-plane", "external"),
        experiment="kill-control-plane",
    ),
    Statement(
        words="Two of three control planes are down. Can I still read?",
        sources={"kubernetes/kubeadm#2188": f"{_GITHUB}kubernetes/kubeadm/issues/2188"},
        measure=_goes_on("lose-two-control-planes", "read", "cached-read"),
        experiment="lose-two-control-planes",
    ),
    Statement(
        words="One external etcd member hangs. Do clients notice?",
        sources={"kubernetes/kubernetes#74718": f"{_GITHUB}kubernetes/kubernetes/issues/74718"},
        measure=_opposite(_is_unnoticed("pause-etcd-leader", "external")),
        experiment="pause-etcd-leader",
    ),
    Statement(
        words="Can one slow disk stop all writes?",
        sources={"k3s-io/k3s#6604": f"{_GITHUB}k3s-io/k3s/issues/6604"},
        measure=_opposite(_goes_on("slow-disk-on-leader", "write")),
        experiment="slow-disk-on-leader",
    ),
    Statement(
        words="Does a cluster return from a power cut without help?",
        sources={"k3s-io/k3s#2249": f"{_GITHUB}k3s-io/k3s/issues/2249"},
        measure=_returns_after_power_cut,
        experiment="cold-restart",
    ),
]
