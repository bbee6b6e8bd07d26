"""Draws scenarios: overlapping and repeated faults of nodes, processes, links and disks, under 1 to 16 clients."""

from __future__ import annotations

from random import Random

from ha.spec import Bound, DegradationBounds, Expect, Experiment, Fault, OperationBounds, Scenario, Target, Workload
from ha.spec.load import load_topology

_TOPOLOGIES = {"etcd-3": 10, "stacked-3": 7, "external-3": 2, "single-node": 1}
_KINDS = {"kill": 6, "pause": 6, "stop": 4, "restart": 1, "partition": 4, "slow-disk": 1}
POLL_S = 0.05


def draw(seed):
    random = Random(f"oracle/{seed}")
    topology = load_topology(_weighted(random, _TOPOLOGIES))
    has_api = topology.count("control-plane") > 0
    faults = [_fault(random, topology) for _ in range(random.choice((1, 2, 2, 3)))]
    if random.random() < 0.3:  # a short fault inside the first one, on the same target
        inner = {"at_s": faults[0].at_s + 0.3, "for_s": 0.2, "target": faults[0].target}
        faults.append(Fault(fault=random.choice(("pause", "kill", "stop")), **inner))
    workload = Workload(
        type=random.choice(("register", "register", "create") if has_api else ("put",)),
        clients=random.choice((1, 2, 2, 3, 4, 8, 16)),
        rate_per_s=random.choice((0.7, 3, 10, 20, 20, 30)),
    )
    limit = Bound(at_most_s=random.choice((0.5, 1, 2, 3)))
    phases = ["first_write", "raft_election", *(["controller_manager_takeover"] if has_api else [])]
    expect = random.choice(
        (
            Expect(),
            Expect(unavailability={"write": OperationBounds(longest=limit)}),
            Expect(unavailability={"write": OperationBounds(longest=limit)}),
            Expect(degradation={"write": DegradationBounds(longest=limit)}),
            Expect(recovery={random.choice(phases): limit}),
        )
    )
    return scenario(topology, workload, faults, expect, duration_s=random.choice((4, 7, 7)))


def scenario(topology, workload, faults, expect, *, duration_s):
    experiment = Experiment(
        name="oracle",
        claim="Every statement is true.",
        topologies=[topology.name],
        duration_s=duration_s,
        workloads=[workload],
        faults=faults,
        expect=expect,
        observe_s=POLL_S,
    )
    return Scenario(name="oracle", topology=topology, experiment=experiment, world="sim")


def _weighted(random, weights):
    return random.choices(list(weights), list(weights.values()))[0]


def _fault(random, topology):
    kind = _weighted(random, _KINDS)
    fields = {"at_s": round(random.uniform(0.6, 2.5), 2), "target": _target(random, topology)}
    if kind != "restart":
        fields["for_s"] = random.choice((0.3, 1, 2, 4))
    if random.random() < 0.15:
        fields["every_s"] = fields.get("for_s", 1) + random.choice((0.05, 1))
    if kind == "slow-disk":
        fields |= {"target": Target(select="etcd", take=random.choice(("one", "all"))), "latency_s": 20}
    if kind == "partition":
        if len(topology.node_roles) == 1:
            return Fault(fault="pause", **fields)
        fields["target"] = Target(select=random.choice(("etcd-leader", "etcd")), take="one")
        fields["direction"] = random.choice(("both", "both", "inbound", "outbound"))
        fields["source"] = random.choice((None, Target(select="etcd"), Target(select="etcd", take="one")))
    return Fault(fault=kind, **fields)


def _target(random, topology):
    take = random.choice(("one", "majority", "all"))
    targets = [
        Target(select="etcd", take=take),
        Target(select="etcd", take=take, component="etcd"),
        Target(select="etcd-leader", component=random.choice((None, "etcd"))),
    ]
    if topology.count("control-plane"):
        targets += [
            Target(select="control-plane", take=take, component=random.choice(("kube-apiserver", "kubelet"))),
            Target(select="controller-manager-leader", component=random.choice((None, "kube-controller-manager"))),
        ]
    if topology.count("load-balancer"):
        targets += [Target(select="load-balancer")] * 2
    if topology.count("worker"):
        targets.append(Target(select="worker", component=random.choice((None, "kubelet"))))
    return random.choice(targets)
