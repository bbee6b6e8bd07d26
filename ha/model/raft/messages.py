"""The messages between members, named as in the Raft paper. Immutable; msgpack arrays on the wire.

`sequence` numbers the leader's broadcasts. Every response repeats it together with the term, so that the leader can
match them. An acknowledgement that was delayed over an election is recognised as stale. A rejection from before a
repair is ignored. And a broadcast that a majority acknowledged confirms leadership. Followers do not respond to an
append with the sequence `NO_RESPONSE`: it only carries the commit index.

A member whose disk was empty is a *newcomer* (`ha.model.raft.admission`). Its responses carry the identity of its disk.
"""

from __future__ import annotations

from typing import TypeAlias

import msgspec

from ha.model.raft.configuration import Change, Objection

NO_RESPONSE = 0
Entry: TypeAlias = tuple[bytes, int, int]
"""One entry of the log, in PySyncObj's order: (command, index, term)."""


class _Message(msgspec.Struct, frozen=True, array_like=True, tag_field="type"):
    pass


class PreVote(_Message, frozen=True, tag="pre_vote"):
    """Asks whether the receiver would vote for the sender in this term (thesis 9.6). `round` counts the attempts."""

    term: int
    last_index: int
    last_term: int
    round: int


class PreVoteGranted(_Message, frozen=True, tag="pre_vote_granted"):
    term: int
    round: int


class RequestVote(_Message, frozen=True, tag="request_vote", omit_defaults=True):
    """RequestVote RPC (paper, figure 2)."""

    term: int
    last_index: int
    last_term: int
    is_transfer: bool = False
    """The leader told the sender to campaign, so members vote although they have a leader."""


class TimeoutNow(_Message, frozen=True, tag="timeout_now"):
    """The leader's request that its successor start an election (thesis 3.10)."""

    term: int


class Vote(_Message, frozen=True, tag="vote"):
    """A granted vote. A denied one gets no response."""

    term: int


class HigherTerm(_Message, frozen=True, tag="higher_term"):
    """Response to any message of an earlier term: the current one."""

    term: int


class Append(_Message, frozen=True, tag="append"):
    """AppendEntries RPC. Without entries it is a heartbeat that also verifies the log up to `previous_index`."""

    term: int
    sequence: int
    commit_index: int
    previous_index: int
    previous_term: int
    entries: list[Entry]


class Heartbeat(_Message, frozen=True, tag="heartbeat"):
    """A heartbeat without a check of the log, sent while a snapshot is being transferred."""

    term: int
    sequence: int


class Appended(_Message, frozen=True, tag="appended"):
    """The follower's log matches up to `match_index`, durably. 0: response to a `Heartbeat`."""

    term: int
    sequence: int
    match_index: int
    newcomer_disk: int = 0
    """The disk of a newcomer, whose responses do not count; 0 for a member."""


class Rejected(_Message, frozen=True, tag="rejected"):
    """The follower's log does not match. The leader continues from `next_index`."""

    term: int
    sequence: int
    next_index: int
    newcomer_disk: int = 0


class SnapshotChunk(_Message, frozen=True, tag="snapshot_chunk"):
    """InstallSnapshot RPC: `data` at `offset` of a snapshot that replaces the log up to `index`."""

    term: int
    sequence: int
    index: int
    index_term: int
    offset: int
    total_bytes: int
    checksum: int
    data: bytes


class SnapshotReceived(_Message, frozen=True, tag="snapshot_received"):
    """The follower holds the first `offset` bytes. If that is all, it has installed the snapshot durably."""

    term: int
    sequence: int
    index: int
    offset: int
    newcomer_disk: int = 0


class MembershipQuery(_Message, frozen=True, tag="who_are_you"):
    """A newcomer asks for the receiver's disk and state. `round` counts the attempts."""

    disk: int
    round: int


class MembershipInfo(_Message, frozen=True, tag="i_am"):
    """The sender's disk, and whether it is a newcomer. `founders`: the members' disks, if the sender knows them."""

    disk: int
    is_newcomer: bool
    founders: dict[str, int]
    round: int


class FirstDisk(_Message, frozen=True, tag="first_disk"):
    """Response to the query of a server that was added: the sender has never seen it with another disk."""

    disk: int


class ChangeRequest(_Message, frozen=True, tag="change_request"):
    """Asks the leader to change the configuration."""

    id: int
    change: Change


class ChangeRefused(_Message, frozen=True, tag="change_refused"):
    id: int
    objection: Objection


class Forward(_Message, frozen=True, tag="forward"):
    """Proposals that a follower passes to the leader, in order."""

    requests: list[bytes]


class ReadRequest(_Message, frozen=True, tag="read_request"):
    """A follower asks the leader for a read index."""

    id: int


class ReadResponse(_Message, frozen=True, tag="read_answer"):
    """The read index: once it is applied, the reads of this request are linearizable."""

    id: int
    index: int


RaftMessage: TypeAlias = (
    PreVote
    | PreVoteGranted
    | RequestVote
    | TimeoutNow
    | Vote
    | HigherTerm
    | Append
    | Heartbeat
    | Appended
    | Rejected
    | SnapshotChunk
    | SnapshotReceived
    | MembershipQuery
    | MembershipInfo
    | FirstDisk
    | ChangeRequest
)
"""Handled by `ha.model.raft.core`."""

Message: TypeAlias = RaftMessage | Forward | ReadRequest | ReadResponse | ChangeRefused
"""Everything that members send. The last four are handled by `ha.model.raft.replica`."""
