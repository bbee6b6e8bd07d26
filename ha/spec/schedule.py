"""The structs of a schedule of faults. `ha.spec.model` explains the conventions."""

from __future__ import annotations

from math import ceil
from typing import Annotated, Literal

import msgspec
from msgspec import Meta, field

from ha.spec.vocabulary import COMPONENTS, Direction, FaultName, MomentName, Name, Offset, Period, Seconds

FOREVER = "forever"
_PROCESSES = f"{', '.join(COMPONENTS)}, the name of a program, or in a System the name of a role"


class Target(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The nodes or processes that a fault or a step hits. A plain string is short for `select`."""

    select: Annotated[
        str,
        Meta(
            description="A node (worker-1), a role (control-plane, worker, load-balancer, etcd), all, or a target that "
            "is resolved when the fault is injected: etcd-leader, etcd-followers, scheduler-leader, "
            "controller-manager-leader, cloud-controller-manager-leader, virtual-ip-holder, "
            "load-balancer-leader (the one that clients use). The role etcd means the hosts of the etcd "
            "members, stacked or external. In a System: a node, a role, all, leader, followers, ROLE-leader or "
            "ROLE-followers. After a fault with `for: forever`: lost, and survivors, which are the other nodes of "
            "their roles. In a step also new, the next unused machine, and learner. site:NAME: the nodes of a "
            "site."
        ),
    ]
    take: Annotated[
        Literal["one", "minority", "majority", "all"],
        Meta(description="How many of the selected nodes. The seed decides which."),
    ] = "all"
    component: Annotated[
        str | None,
        Meta(
            description=f"Hit only this process of each node: {_PROCESSES}. Default: the whole node.",
            examples=list(COMPONENTS),
        ),
    ] = None


class LogLine(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The moment at which a component logs a certain line."""

    process: Annotated[str, Meta(description=f"The process, on any node: {_PROCESSES}.", examples=list(COMPONENTS))]
    log: Annotated[str, Meta(min_length=1, description="A part of the line, such as `became leader`. Case matters.")]


class Fault(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """One entry of the schedule. Times count from the start of the load. To undo a fault, killed nodes boot again,
    paused processes resume, and links, disks and clocks are restored. A killed process is restarted by its kubelet.
    What each fault does, which fields it takes and which world supports it: [faults](faults.md).
    """

    fault: Annotated[FaultName, Meta(description="The fault to inject.")]
    target: Annotated[Target, Meta(description="The nodes or processes to hit.")]
    at_s: Annotated[
        Seconds, Meta(description="Time of the first injection. Required, unless `when` or `after_step` is set.")
    ] = field(name="at", default=0.0)
    when: Annotated[
        LogLine | MomentName | None,
        Meta(
            description="Inject the fault once, at the first such moment after `at`. election: an etcd member becomes "
            "a candidate. snapshot-sent: a leader begins to send a snapshot to a member that is far behind. LogLine: "
            "a component logs this line. If the moment does not come, the run is inconclusive."
        ),
    ] = None
    for_s: Annotated[
        Period | None,
        Meta(
            description="How long the fault lasts. Default: until the load ends. restart and reset do not take it. "
            "forever: it is never undone. A node that is killed, stopped, paused or wiped forever is lost.",
            extra={"word": FOREVER},
        ),
    ] = field(name="for", default=None)
    is_permanent: Annotated[bool, Meta(extra={"derived": True})] = False
    """``for: forever``. `for_s` is None then."""
    after_step: Annotated[
        Name | None,
        Meta(
            description="The name of a step. `at` then counts from the end of that step, and may be left out. The next "
            "step waits until the fault has taken effect."
        ),
    ] = None
    every_s: Annotated[
        Period | None,
        Meta(description="Repeat the fault at this interval until the load ends. The target is resolved each time."),
    ] = field(name="every", default=None)
    source: Annotated[
        Target | None,
        Meta(
            description="Faults of links: the nodes at the other end. Default: all nodes outside the target. The same "
            "as the target: the links among its nodes. clients: the clients of the load, except on loopback."
        ),
    ] = field(name="from", default=None)
    direction: Annotated[
        Direction | None,
        Meta(
            description="partition, packet-loss: inbound hits traffic to the target, outbound from it. Default: both."
        ),
    ] = None
    latency_s: Annotated[Period | None, Meta(description="delay, slow-disk: the latency that is added.")] = field(
        name="latency", default=None
    )
    jitter_s: Annotated[
        Period | None,
        Meta(
            description="delay: up to this much more latency, at random. kill: each node boots up to this much later."
        ),
    ] = field(name="jitter", default=None)
    bytes_per_s: Annotated[
        Annotated[float, Meta(ge=1, le=1e12)] | None, Meta(description="bandwidth: the limit of each link.")
    ] = None
    offset_s: Annotated[
        Offset | None, Meta(description="clock-offset: how far the wall clock jumps, forward or (-30s) back.")
    ] = field(name="offset", default=None)
    rate: Annotated[
        Annotated[float, Meta(gt=0, le=100)] | None,
        Meta(description="clock-rate: how many seconds the wall clock advances in one second."),
    ] = None
    share: Annotated[
        Annotated[float, Meta(gt=0, le=1)] | None,
        Meta(
            description="packet-loss: the share of the packets that are lost. throttle: the share of one processor "
            "that is left. 0.1 is 10 %."
        ),
    ] = None

    @property
    def is_within_target(self) -> bool:
        """Whether it hits the links among the nodes of its target."""
        return self.source == self.target and self.target.take == "all"

    def occurrences_s(self, load_s: float) -> list[float]:
        """Return the times of all injections within a load of `load_s` seconds."""
        if self.after_step is not None:
            return [self.at_s]  # since the end of that step
        if self.every_s is None:
            return [self.at_s] if self.at_s < load_s else []
        return [self.at_s + i * self.every_s for i in range(ceil((load_s - self.at_s) / self.every_s))]
