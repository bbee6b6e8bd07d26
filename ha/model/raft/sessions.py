"""Exactly-once proposals: a replicated table of those that were applied, and the pending ones of this member.

A proposal may enter the log more than once, because its member sends it again after every change of leader. So each
carries an identity: the member, its incarnation (a start counter in its journal) and a sequence number. `Sessions` is
part of the replicated state and applies each identity once.

To bound that table, each proposal also carries the member's *floor*: its lowest pending sequence number. Proposals
below the floor are complete or abandoned, and are never applied again. Neither are proposals of an earlier incarnation,
whose callers are gone. So the table holds, per member, one incarnation, one floor, and the applied numbers above it: at
most as many as the member proposed since its oldest pending proposal.

A member with an empty disk has lost its start counter. When the log admits the new disk (`ha.model.raft.admission`),
the table skips more incarnations than one disk can use, and the member counts on from there. So proposals of the old
disk that are still in transit are rejected.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import TypeAlias

import msgspec

from ha.model.raft.errors import NoLeaderError, OutcomeUnknownError
from ha.model.raft.interface import StateMachine
from ha.model.raft.waiting import Pending

_INCARNATIONS_PER_DISK = 1 << 32


class Request(msgspec.Struct, frozen=True, array_like=True):
    """A command with its identity, as the log holds it."""

    member: str
    incarnation: int
    sequence: int
    floor: int
    command: bytes


class _Session:
    __slots__ = ("applied", "floor", "incarnation")

    def __init__(self, incarnation: int, floor: int) -> None:
        self.incarnation = incarnation
        self.floor = floor
        self.applied: set[int] = set()

    def raise_floor(self, floor: int) -> None:
        if floor - self.floor > len(self.applied):
            self.applied = {sequence for sequence in self.applied if sequence >= floor}
        else:
            self.applied.difference_update(range(self.floor, floor))
        self.floor = floor


SessionRow: TypeAlias = tuple[str, int, int, list[int]]
"""Member, incarnation, floor, and the applied sequence numbers from the floor on."""


class Sessions:
    """The table of applied requests. Deterministic: equal on members that recorded the same requests."""

    def __init__(self) -> None:
        self._sessions: dict[str, _Session] = {}

    def record(self, request: Request) -> bool:
        """Record that a request is applied. Return False if it must not be: it was applied before, or is too old."""
        session = self._sessions.get(request.member)
        if session is None or request.incarnation > session.incarnation:
            session = self._sessions[request.member] = _Session(request.incarnation, request.floor)
        elif request.incarnation < session.incarnation:
            return False
        if request.floor > session.floor:
            session.raise_floor(request.floor)
        if request.sequence < session.floor or request.sequence in session.applied:
            return False
        session.applied.add(request.sequence)
        return True

    def reset(self, member: str) -> None:
        """Start a session for a member with a new disk; drop every proposal of the old one."""
        disks = self.incarnation(member) // _INCARNATIONS_PER_DISK
        self._sessions[member] = _Session((disks + 1) * _INCARNATIONS_PER_DISK, 0)

    def incarnation(self, member: str) -> int:
        """Return the latest known incarnation of a member, or the first one of its disk."""
        session = self._sessions.get(member)
        return 0 if session is None else session.incarnation

    def has_applied(self, member: str, incarnation: int, sequence: int) -> bool:
        """Return whether a request at or above its member's floor was applied."""
        session = self._sessions.get(member)
        return session is not None and session.incarnation == incarnation and sequence in session.applied

    def rows(self) -> list[SessionRow]:
        """Return the whole table, sorted, for a snapshot."""
        return [
            (member, session.incarnation, session.floor, sorted(session.applied))
            for member, session in sorted(self._sessions.items())
        ]

    def restore(self, rows: list[SessionRow]) -> None:
        """Replace the table."""
        self._sessions = {}
        for member, incarnation, floor, applied in rows:
            session = self._sessions[member] = _Session(incarnation, floor)
            session.applied.update(applied)


class Proposals:
    """The pending proposals of this member, and the state machine that applies each request once.

    Implements `ha.model.raft.state.Machine`: the replicated state is the session table and the caller's state machine.
    """

    def __init__(self, member: str, machine: StateMachine) -> None:
        self.member, self._machine = member, machine
        self._sessions = Sessions()
        self.incarnation = 0
        """0 for a newcomer. The log may hold requests of its old disk, which have no caller here."""
        self.has_results = False
        """Whether a caller was woken since this was last reset."""
        self._next_sequence = 0
        self._pending: dict[int, Pending] = {}
        self._unsent: list[int] = []

    def __len__(self) -> int:
        return len(self._pending)

    def add(self, call: Pending) -> int:
        """Add a proposal to send. Return its sequence number."""
        sequence, self._next_sequence = self._next_sequence, self._next_sequence + 1
        self._pending[sequence] = call
        self._unsent.append(sequence)
        return sequence

    def remove(self, sequence: int) -> None:
        """Forget a proposal whose caller is gone."""
        del self._pending[sequence]

    def resend(self) -> bool:
        """Send every pending proposal again, in order. Return whether there are any."""
        self._unsent = list(self._pending)
        return bool(self._unsent)

    @property
    def has_unsent(self) -> bool:
        return bool(self._unsent)

    def take_unsent(self) -> list[bytes]:
        """Return the requests to send to the leader. Empty while the log would drop them."""
        if not self._unsent or self.lacks_session:
            return []
        floor = next(iter(self._pending), self._next_sequence)
        requests: list[bytes] = []
        for sequence in self._unsent:
            call = self._pending.get(sequence)
            if call is not None and not call.is_done:
                call.was_sent = True
                requests.append(_encode(Request(self.member, self.incarnation, sequence, floor, call.command)))
        self._unsent = []
        return requests

    @property
    def lacks_session(self) -> bool:
        """Whether the log would drop this member's proposals.

        It is a newcomer, or a founder that the log has also admitted, which started a new session.
        """
        return not self.incarnation or self.incarnation < self._sessions.incarnation(self.member)

    def start_session(self, incarnation: int) -> int:
        """Begin a session that the log accepts, at or after this incarnation. Return its incarnation."""
        self.incarnation = max(incarnation, self._sessions.incarnation(self.member) + 1)
        return self.incarnation

    def close(self) -> None:
        """Fail every pending proposal, because the member stops."""
        for call in self._pending.values():
            unknown = OutcomeUnknownError("the member stopped before the command was applied here")
            call.fail(unknown if call.was_sent else NoLeaderError("the member stopped"))

    # -- the replicated state ------------------------------------------------------------------------------

    @property
    def size_bytes(self) -> int:
        return self._machine.size_bytes

    def apply(self, index: int, command: bytes) -> None:
        """Apply a request unless it was applied before. If its caller is on this member, wake it with the result."""
        request = _decode_request(command)
        if not self._sessions.record(request):
            return
        result = self._machine.apply(index, request.command)
        if request.member == self.member and request.incarnation == self.incarnation:
            call = self._pending.get(request.sequence)
            if call is not None:
                call.finish(result)
                self.has_results = True

    def admit(self, member: str) -> None:
        """Start a session for a member with a new disk."""
        self._sessions.reset(member)

    def snapshot(self) -> Iterator[bytes]:
        """Return the session table, then the state machine's parts."""
        return chain([_encode(self._sessions.rows())], self._machine.snapshot())

    def restore(self, parts: Iterator[bytes]) -> None:
        """Replace the state. Fail proposals that the snapshot includes, because their results are lost."""
        self._sessions.restore(_decode_sessions(next(parts)))
        self._machine.restore(parts)
        for sequence, call in self._pending.items():
            has_applied = self._sessions.has_applied(self.member, self.incarnation, sequence)
            if has_applied or (call.was_sent and self.lacks_session):
                call.fail(OutcomeUnknownError("the command may have been applied, but a snapshot replaced its result"))


_encode = msgspec.msgpack.Encoder().encode
_decode_request = msgspec.msgpack.Decoder(Request).decode
_decode_sessions = msgspec.msgpack.Decoder(list[SessionRow]).decode
