"""Monitors of cause and effect in consensus. A member does what the rules require, and nothing without a cause.

Safety alone allows a member that never votes, or campaigns all the time. Elections hide both from clients.
"""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from math import inf
from weakref import WeakKeyDictionary

import trio

from ha.model.raft.core import RaftCore
from ha.model.raft.elections import FIRST_FAST_TIMEOUT_S
from ha.model.raft.membership import Membership
from ha.model.raft.messages import (
    NO_RESPONSE,
    Append,
    Appended,
    Heartbeat,
    HigherTerm,
    Message,
    PreVote,
    PreVoteGranted,
    Rejected,
    RequestVote,
    SnapshotChunk,
    TimeoutNow,
    Vote,
)
from ha.model.raft.replica import Replica
from ha.model.raft.replication import Response
from ha.model.raft.snapshots import SMALL_STATE_BYTES
from ha.model.raft.ticking import TickingCore
from ha.model.raft.transport import PeerEvent
from ha.selftest.monitors.base import Call, Monitor, Patch, T, around, before
from ha.selftest.monitors.ledger import Ledger
from ha.selftest.monitors.raft_history import is_majority
from ha.system import Findings
from ha.workload.load import LoadGenerator
from ha.world.sim import SimWorld, current_node
from ha.world.sim.disturbances import SimDisturbances

_ROUNDING_S = 1e-5
_SETTLE_S = 0.2
"""A cluster is ready before all its members have connected."""
_PROMPT_S = 0.02
"""About ten times what the messages and syncs of one request take in a simulation."""


@dataclass
class _Seen:
    """The messages that one member has received. Times use that member's clock."""

    leader: str = ""
    heard_s: float = -inf
    has_cause: bool = True
    """Whether it may campaign before its election timeout."""
    tenure: tuple[int, int] = (0, 0)
    """The term and the configuration in which it leads."""
    tenure_s: float = 0.0
    responded_s: dict[str, float] = field(default_factory=dict)
    sent: dict[str, tuple[int, int]] = field(default_factory=dict)
    """The term and the index of the last entry that is on its way to each follower."""


class CauseMonitor(Monitor):
    """Checks the response to each message (Raft paper, figure 2), the timers, and that a turn leaves no due work."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._seen: WeakKeyDictionary[RaftCore, _Seen] = WeakKeyDictionary()

    def patches(self) -> list[Patch]:
        return [
            around(RaftCore, "step", self._check_step),
            around(Replica, "_handle_peer_event", self._check_event),
            around(Replica, "_take_turn", self._check_turn),
        ]

    def _of(self, core: RaftCore) -> _Seen:
        return self._seen.get(core) or self._seen.setdefault(core, _Seen())

    def _report_any(self, problems: Iterator[str]) -> None:
        for problem in problems:
            if (node := current_node()) is not None:
                self._report(f"{node} {problem}")

    def _check_step(self, call: Callable[[], None], core: RaftCore, peer: str, message: Message) -> None:
        seen, term, sent, was_leader = self._of(core), core.term, len(core.messages_after_sync), core.is_leader
        call()
        responses = [response for _, response in core.messages_after_sync[sent:]]
        if isinstance(message, Append | Heartbeat | SnapshotChunk):
            if message.term >= term:
                seen.leader, seen.heard_s, seen.has_cause = peer, core.now, False
                self._report_any(_following(core, peer, message, responses))
            elif responses != [HigherTerm(term)]:
                self._report_any(iter([f"did not inform the deposed leader {peer}"]))
        elif isinstance(message, Response) and message.term == term:
            if not message.newcomer_disk:
                seen.responded_s[peer] = core.now
            if message.newcomer_disk or not isinstance(message, Appended):
                seen.sent.pop(peer, None)
        elif isinstance(message, PreVote | RequestVote) and message.term > term and not core.is_newcomer:
            is_granted = any(isinstance(response, PreVoteGranted | Vote) for response in responses)
            self._report_any(_voting(core, seen, message, is_granted=is_granted, was_leader=was_leader))
        elif isinstance(message, HigherTerm) and core.term < message.term:
            self._report_any(iter([f"ignored the later term {message.term}"]))
        elif isinstance(message, TimeoutNow):
            seen.has_cause = True

    def _check_event(
        self, call: Callable[[], None], _replica: Replica, core: RaftCore, peer: str, event: PeerEvent
    ) -> None:
        seen, leader = self._of(core), core.leader
        call()
        if event is PeerEvent.CONNECTED:
            seen.sent.pop(peer, None)
            seen.has_cause |= leader is None
        elif event is PeerEvent.DIED and peer == leader and not isinstance(core, TickingCore):
            seen.has_cause = True
            if core.leader is not None or core.next_timeout() > core.now + FIRST_FAST_TIMEOUT_S[1] + _ROUNDING_S:
                self._report_any(iter(["keeps waiting for a leader whose process has died"]))

    def _check_turn(self, call: Callable[[], None], replica: Replica, core: RaftCore) -> None:
        seen, was_leader, was_newcomer = self._of(core), core.is_leader, core.is_newcomer
        call()
        seen.has_cause |= was_newcomer
        self._report_any(_leading(core, seen) if core.is_leader else _waiting(core, seen, was_leader=was_leader))
        self._report_any(_leftovers(replica, core))


def _following(
    core: RaftCore, peer: str, message: Append | Heartbeat | SnapshotChunk, responses: Sequence[Message]
) -> Iterator[str]:
    journal = core.journal
    if core.term != message.term or (core.leader != peer and peer not in core.configurations.applied.removed):
        yield f"does not follow {peer}, the leader of term {message.term}"
    if len(responses) != (message.sequence != NO_RESPONSE):
        yield f"sent {len(responses)} responses to one message of its leader"
    elif isinstance(message, Append):
        places = [(message.previous_index, message.previous_term), *(entry[1:] for entry in message.entries)]
        holds = [i <= journal.first_index or (i <= journal.last_index and journal.term_at(i) == t) for i, t in places]
        last = places[-1][0]
        if holds[0] and not (all(holds) and core.commit_index >= min(message.commit_index, last)):
            yield "did not append or commit the entries of its leader"
        for response in responses:
            if not holds[0] and not (isinstance(response, Rejected) and response.next_index <= places[0][0]):
                yield f"did not reject entries that do not follow its log: {response}"
            if holds[0] and not (isinstance(response, Appended) and response.match_index >= last):
                yield f"did not acknowledge the entries up to {last}: {response}"


def _has_leader(core: RaftCore, seen: _Seen) -> bool:
    """Report whether no election timeout can have passed since the member heard its leader."""
    is_recent = core.now < seen.heard_s + core._timing.election_s - 2 * core._timing.heartbeat_s
    return is_recent and not seen.has_cause and seen.leader not in core.configurations.applied.removed


def _voting(
    core: RaftCore, seen: _Seen, request: PreVote | RequestVote, *, is_granted: bool, was_leader: bool
) -> Iterator[str]:
    """A member votes for a later term unless its log is ahead or it has a leader (paper 5.4.1, thesis 4.2.3)."""
    _, index, term = core.journal.entries[-1]
    is_behind = (request.last_term, request.last_index) < (term, index)
    is_transfer = isinstance(request, RequestVote) and request.is_transfer
    may_have_leader = was_leader or core.now <= seen.heard_s + core._timing.election_s + _ROUNDING_S
    if is_granted and (is_behind or (not is_transfer and (was_leader or _has_leader(core, seen)))):
        yield f"granted {request} despite its leader or its longer log"
    if not is_granted and not is_behind and (is_transfer or not may_have_leader):
        yield f"refused {request} without a reason"


def _has_majority_since(core: RaftCore, seen: _Seen, since_s: float) -> bool:
    responded = {peer for peer, at_s in seen.responded_s.items() if at_s > since_s}
    return is_majority(responded | {core.name}, core.configurations.latest)


def _leading(core: RaftCore, seen: _Seen) -> Iterator[str]:
    timing = core._timing
    if seen.tenure != (tenure := (core.term, core.configurations.latest.index)):
        seen.tenure, seen.tenure_s = tenure, core.now
    since_s = core.now - 3 * timing.election_s
    if seen.tenure_s < since_s and not _has_majority_since(core, seen, since_s):
        yield "still leads, three election timeouts after it lost its majority"
    if core.next_timeout() > core.now + timing.heartbeat_s + _ROUNDING_S:
        yield "delays its next heartbeat"
    for peer, message in core.messages:
        if type(message) is Append and message.entries:
            if (message.term, message.entries[0][1]) <= seen.sent.get(peer, (0, 0)):
                yield f"sent entry {message.entries[0][1]} to {peer} again, although it cannot be lost"
            seen.sent[peer] = message.term, message.entries[-1][1]


def _waiting(core: RaftCore, seen: _Seen, *, was_leader: bool) -> Iterator[str]:
    election_s = core._timing.election_s
    has_stepped_down = was_leader and core.is_voter and seen.tenure == (core.term, core.configurations.latest.index)
    if has_stepped_down and _has_majority_since(core, seen, core.now - election_s / 2):
        yield "stepped down although a majority responds"
    if _has_leader(core, seen) and (core.next_timeout() < core.now or core.role == "candidate"):
        yield "campaigns although it has a leader"
    if not seen.has_cause and seen.leader not in core.configurations.applied.removed:
        earliest_s = seen.heard_s + election_s - 2 * core._timing.heartbeat_s
        if not earliest_s <= core.next_timeout() <= core.now + 2 * election_s + _ROUNDING_S:
            yield "has an election timeout outside of its bounds"


def _leftovers(replica: Replica, core: RaftCore) -> Iterator[str]:
    journal, applied = core.journal, core.applied_index
    if any(one.index <= applied for one in core.configurations.unapplied):
        yield "has applied a configuration without using it"
    if any(index <= applied for index, _ in replica._confirmed_reads):
        yield "keeps a read waiting whose index it has applied"
    if any(min(one.applied, default=inf) < one.floor for one in replica._proposals._sessions._sessions.values()):
        yield "keeps completed proposals in its table of sessions"
    index, size_bytes = (journal.snapshot.index, journal.snapshot.size_bytes) if journal.snapshot else (1, 0)
    is_due = applied - index >= core._timing.snapshot_every and size_bytes <= SMALL_STATE_BYTES
    if is_due and not journal.is_being_rewritten:
        yield f"takes no snapshot after {applied - index} entries"


class CalmMonitor(Monitor):
    """Under load and before any fault or repair, requests are fast, no connection breaks and no role changes."""

    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._begins_s, self._is_disturbed = inf, False
        self._callers: Counter[Replica] = Counter()

    def patches(self) -> list[Patch]:
        disturbing = [
            (SimDisturbances, "impose"),
            (SimDisturbances, "reset"),
            (SimWorld, "send_signal"),
            (SimWorld, "set_latencies"),
            (Membership, "change"),
            (Replica, "transfer_leadership"),
        ]
        return [
            *(around(owner, name, self._note_disturbed) for owner, name in disturbing),
            around(LoadGenerator, "running", self._note_load),
            around(Replica, "propose", self._check_request),
            around(Replica, "read_barrier", self._check_request),
            before(Replica, "on_event", self._check_event),
            before(RaftCore, "on_role_changed", self._check_role),
        ]

    def _note_disturbed(self, call: Callable[[], T], *_: object, **_options: object) -> T:
        self._is_disturbed = True
        return call()

    def _note_load(self, call: Callable[[], T], *_: object, **_options: object) -> T:
        self._begins_s = trio.current_time() + _SETTLE_S
        return call()

    def _is_calm_since(self, at_s: float) -> bool:
        return not self._is_disturbed and at_s > self._begins_s

    async def _check_request(self, call: Call[T], replica: Replica, *_: object) -> T:
        begun_s = trio.current_time()
        self._callers[replica] += 1
        try:
            return await call()
        finally:
            self._callers[replica] -= 1
            changes = len(replica.membership._calls)
            if self._is_calm_since(begun_s) and (took_s := trio.current_time() - begun_s) > _PROMPT_S:
                self._report(f"{current_node()} needed {took_s:.3f} s for a request, without any fault")
            if max(len(replica._proposals), len(replica._timeouts._pending)) > self._callers[replica] + changes:
                self._report(f"{current_node()} keeps a request whose caller is gone")

    def _check_event(self, node: str, _replica: Replica, peer: str, event: PeerEvent) -> None:
        if event in (PeerEvent.DISCONNECTED, PeerEvent.DIED) and self._is_calm_since(trio.current_time()):
            self._report(f"{node} lost its connection to {peer}, without any fault")

    def _check_role(self, node: str, core: RaftCore, _before: str) -> None:
        if self._is_calm_since(trio.current_time()):
            self._report(f"{node} became {core.role}, without any fault")
