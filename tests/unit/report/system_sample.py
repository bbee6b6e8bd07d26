"""A made-up run of a user's system: its leader is partitioned, and still claims to lead after another node does."""

import re
from functools import cache

from msgspec import convert
from msgspec.structs import replace

from ha.history import Event, FaultEvent, LeaderClaim, NodeReady, PhaseEvent
from ha.history.result import Checks, FaultRecord, NodeRecord, Recovery, Run, SystemRecord
from ha.spec import Topology
from ha.spec.custom.system import SystemSpec
from tests.unit.report.sample import BOOT_S, KILL_S, sample

TAKEOVER_S = KILL_S + 0.5
REASON = "503 <b>[bold]no\nquorum\x1b[2J"
"""What a user's program may respond."""
KUBERNETES_WORDS = re.compile(r"etcd|API server|\bPods?\b|kube|Raft|load balancer|control.plane|Lease", re.IGNORECASE)


def system(role: str = "server", name: str = "my-store", **fields: object) -> Topology:
    roles = {
        "monitor": {"command": ["true"], "ready": {"http": "9000/health"}},
        role: {"count": 3, "command": ["true"], "leader": {"http": "8000/status"}},
    }
    client = {"type": "http", "role": role, "port": 8000, "read": "GET /{key}", "write": "PUT /{key}"}
    written = {"name": name, "roles": roles, "client": client, "promises": ["linearizable"], **fields}
    return Topology.of_system(convert(written, SystemSpec))


def nodes(topology: Topology) -> list[NodeRecord]:
    return [
        NodeRecord(name=name, role=role, address=f"10.34.0.{10 + i}", components=[role])
        for i, (name, role) in enumerate(topology.node_roles.items())
    ]


@cache
def _light_run() -> Run:
    run = sample()
    return replace(run, operations=run.operations[::8])


def system_run(fault: str = "partition", role: str = "server", **fields: object) -> Run:
    """After a kill, the probe of the old leader is as late as after a partition."""
    topology, run = system(role, **fields), _light_run()
    old, new = f"{role}-1", f"{role}-2"
    hit = {"index": 0, "fault": fault, "target": "leader", "nodes": [old], "attested": True, "evidence": {old: "hit"}}
    events: list[Event] = [event for event in run.events if isinstance(event, PhaseEvent)]
    events += [NodeReady(at_s=1.0, node=node, ready=True) for node in topology.node_roles]
    events += [LeaderClaim(at_s=1.1, node=node, role=role, leads=node == old) for node in topology.names(role)]
    events += [
        FaultEvent(at_s=KILL_S, action="inject", **hit),
        LeaderClaim(at_s=TAKEOVER_S, node=new, role=role, leads=True),
        NodeReady(at_s=KILL_S + 2, node=old, ready=False, reason=REASON),
        LeaderClaim(at_s=TAKEOVER_S + 3, node=old, role=role, leads=False),
        FaultEvent(at_s=BOOT_S, action="undo", **hit),
        NodeReady(at_s=BOOT_S + 1, node=old, ready=True),
    ]
    phases_s = {"raft_election": 0.5, "first_write": 0.641}
    result = replace(
        run.result,
        topology=topology.name,
        experiment=f"{fault}-leader",
        claim="It keeps its promises.",
        claims=[],
        checks=Checks(linearizable=True, lost_writes=None),
        recovery=phases_s,
        recoveries=[Recovery(fault=0, target="leader", phases_s=phases_s)],
        faults=[FaultRecord(injected_s=KILL_S, undone_s=BOOT_S, **hit)],
        nodes=nodes(topology),
        memory_bytes={f"{old}/{role}": 1 << 20},
        system=SystemRecord.of(topology),
        run_dir="runs/my-store",
        repeat="ha run my-store.yaml --seed 7",
    )
    return Run(result=result, operations=run.operations, events=sorted(events, key=lambda event: event.at_s))
