"""The only file that knows the private names of PySyncObj.

PySyncObj 0.3.17 keeps its consensus in private members of one class, ``SyncObj``. `SyncObjAdapter` gives them plain
names. A subclass overrides a private method by defining its mangled name. Those names hold for exactly this version,
so the version is asserted.

PySyncObj keeps the order of a tick, the transitions between roles, the granting and counting of votes, and the commit
rule. Replaced are the clock, the log, the transport, and the handling of appends, snapshots and acknowledgements;
`ha.model.raft.core` explains why.

**The clock.** PySyncObj reads a global function, ``pysyncobj.syncobj.monotonicTime``. We rebind it to `_now`, which
reads the clock of the member that runs at the moment. Every entry point of the core calls `SyncObjAdapter.enter` first,
so members with different clocks can live in one process. The time does not change within one entry: everything that
one message causes happens at the same time, and the clock is read once.

No other global is rebound. The log, the poller and the transport replace PySyncObj's own after its constructor has run
(with ``autoTick`` off it starts no thread and opens no file). Its random numbers are overridden. Its serializer,
command queue, forwarding, pickling, ``@replicated`` and membership changes are never reached.
"""
# ruff: noqa: N802  (PySyncObj's own names)

from __future__ import annotations

import math
import zlib
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from typing import Any, Self

from pysyncobj import SyncObjConf, syncobj
from pysyncobj.node import Node
from pysyncobj.transport import Transport
from pysyncobj.version import VERSION

from ha.model.raft.interface import Role
from ha.model.raft.journal import NO_OP, Journal
from ha.model.raft.messages import Entry, Message, RequestVote, Vote

assert VERSION == "0.3.17", f"the private names in this file are those of PySyncObj 0.3.17, not {VERSION}"

_State = syncobj._RAFT_STATE  # noqa: SLF001  (pinned version)
ROLES: dict[int, Role] = {_State.FOLLOWER: "follower", _State.CANDIDATE: "candidate", _State.LEADER: "leader"}
REGULAR = bytes([syncobj._COMMAND_TYPE.REGULAR])  # noqa: SLF001  (pinned version)
"""The first byte of a command that is a proposal."""
assert bytes([syncobj._COMMAND_TYPE.NO_OP]) == NO_OP  # noqa: SLF001  (pinned version)


def stopped_clock() -> float:
    """The clock while no member runs."""
    return 0.0


_clock: Callable[[], float] = stopped_clock


def _now() -> float:
    return _clock()


def use_clock(clock: Callable[[], float]) -> Callable[[], float]:
    """Set the clock that PySyncObj reads, and return the previous one."""
    global _clock
    previous, _clock = _clock, clock
    return previous


syncobj.monotonicTime = _now


class Peer(Node):  # type: ignore[misc]  # PySyncObj is untyped
    """PySyncObj's object for a member. Its hash is stable; the hash of a str differs between processes."""

    __module__ = "ha.raft.adapter"  # as in the pickled snapshots of earlier releases

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name
        self._hash = zlib.crc32(name.encode())

    def __hash__(self) -> int:
        return self._hash


class _Nodes(dict[str, Peer]):
    """One object per name. A leader or a candidate may be missing from this member's configuration."""

    def __missing__(self, name: str) -> Peer:
        node = self[name] = Peer(name)
        return node


class _SortedPeers(frozenset[Peer]):
    """A set with a fixed order. PySyncObj iterates over its peers once for each entry that it commits."""

    _sorted: list[Peer]

    def __new__(cls, peers: Iterable[Peer]) -> Self:
        self = super().__new__(cls, peers)
        self._sorted = sorted(frozenset.__iter__(self), key=lambda peer: str(peer.id))
        return self

    def __iter__(self) -> Iterator[Peer]:
        return iter(self._sorted)

    def __or__(self, other: Iterable[Any]) -> _SortedPeers:
        return _SortedPeers([*self, *other])

    def copy(self) -> _SortedPeers:
        return self


class _VoteTransport(Transport):  # type: ignore[misc]  # PySyncObj is untyped
    """Translates what PySyncObj still sends itself: votes and requests for votes."""

    def __init__(self, messages: list[tuple[str, Message]], name: str) -> None:
        super().__init__(None, None, None)
        self._messages, self._name = messages, name

    def send(self, node: Node, message: dict[str, Any]) -> bool:
        if node.id == self._name:  # see `SyncObjAdapter.set_servers`
            return True
        if message["type"] == "request_vote":
            request = RequestVote(message["term"], message["last_log_index"], message["last_log_term"])
            self._messages.append((node.id, request))
        else:
            assert message["type"] == "response_vote", f"PySyncObj sent {message['type']}"
            self._messages.append((node.id, Vote(message["term"])))
        return True


class _Log:
    """The journal, with the methods that PySyncObj calls on its log."""

    def __init__(self, journal: Journal) -> None:
        self._journal = journal
        self._entries = journal.entries

    def __getitem__(self, item: int | slice) -> Entry | list[Entry]:
        return self._entries[item]

    def __len__(self) -> int:
        return len(self._entries)

    def add(self, command: bytes, index: int, term: int) -> None:
        self._journal.append(command, index, term)

    def setCurrentTerm(self, term: int, vote: str | None) -> None:
        self._journal.set_term(term, vote)

    def setRaftCommitIndex(self, index: int) -> None:
        """Do nothing: the commit index is volatile (paper, figure 2)."""

    def onOneSecondTimer(self) -> None:
        """Do nothing: the driver syncs."""


class _NoPoller:
    def poll(self, timeout: float) -> None:
        """Do nothing: the driver waits."""


class SyncObjAdapter(syncobj.SyncObj):  # type: ignore[misc]  # PySyncObj is untyped
    """PySyncObj's state and transitions under plain names, and the hooks that `ha.model.raft.core` implements."""

    _SyncObj__raftLeader: Peer | None
    checks_quorum_continuously = True
    """False: PySyncObj never deposes a leader that lost its majority. The subclass calls `step_down`."""

    def __init__(
        self,
        name: str,
        peers: Sequence[str],
        journal: Journal,
        clock: Callable[[], float],
        *,
        heartbeat_s: float,
        election_s: float,
    ) -> None:
        self.name = name
        self.journal = journal
        self.messages: list[tuple[str, Message]] = []
        """To send at once. A leader's appends promise nothing about its own disk (thesis 10.2.1)."""
        self.messages_after_sync: list[tuple[str, Message]] = []
        """To send after the journal is synced: votes and acknowledgements promise what it holds."""
        self._clock = clock
        self.now = clock()
        """The time of the current or last entry."""
        self._nodes = _Nodes()
        self._peers = sorted(peers)
        """The other voters."""
        self.is_voter = True
        self._entry_time = partial(getattr, self, "now")
        self.enter()
        others = [self._nodes[peer] for peer in self._peers]
        transport = _VoteTransport(self.messages_after_sync, name)
        conf = self._configure(heartbeat_s, election_s)
        super().__init__(Peer(name), others, conf=conf, transport=transport, nodeClass=Peer)
        self._poller = _NoPoller()
        self._SyncObj__otherNodes = _SortedPeers(others)
        self._SyncObj__raftLog = _Log(journal)
        self._SyncObj__raftCurrentTerm = max(journal.term, journal.entries[-1][2])
        self._SyncObj__votedForNodeId = journal.vote
        start = journal.snapshot.index if journal.snapshot is not None else journal.first_index
        self._SyncObj__raftCommitIndex = self._SyncObj__raftLastApplied = start

    def _configure(self, heartbeat_s: float, election_s: float) -> SyncObjConf:
        """Only ``leaderFallbackTimeout`` has an effect; the other periods must pass PySyncObj's validation."""
        return SyncObjConf(
            autoTick=False,
            appendEntriesPeriod=heartbeat_s,
            raftMinTimeout=election_s,
            raftMaxTimeout=2 * election_s,
            leaderFallbackTimeout=election_s if self.checks_quorum_continuously else math.inf,
            connectionTimeout=max(3.5, 2 * election_s),
            dynamicMembershipChange=False,
            onStateChanged=lambda before, _after: self.on_role_changed(ROLES[before]),
        )

    def enter(self) -> None:
        """Read this member's clock, and let PySyncObj see that time. Every entry point calls this first."""
        self.now = self._clock()
        use_clock(self._entry_time)

    # -- state ---------------------------------------------------------------------------------------------

    @property
    def role(self) -> Role:
        return ROLES[self._SyncObj__raftState]

    @property
    def is_leader(self) -> bool:
        """Whether this member leads its term. Another one may lead a later term already."""
        return bool(self._SyncObj__raftState == _State.LEADER)

    @property
    def leader(self) -> str | None:
        """The leader that this member follows; itself if it leads."""
        node = self._SyncObj__raftLeader
        return None if node is None else node.name

    @property
    def term(self) -> int:
        return int(self._SyncObj__raftCurrentTerm)

    @property
    def commit_index(self) -> int:
        return int(self._SyncObj__raftCommitIndex)

    @property
    def applied_index(self) -> int:
        return int(self._SyncObj__raftLastApplied)

    @property
    def first_index_of_term(self) -> int:
        """Index of the no-op with which this member last began to lead, or 0."""
        return int(self._SyncObj__noopIDx or 0)

    def match_index(self, peer: str) -> int:
        """The highest index up to which a follower's log is known to match (paper, figure 2)."""
        return int(self._SyncObj__raftMatchIndex[self._nodes[peer]])

    def next_timeout(self) -> float:
        """When the next heartbeat or election is due: just after the deadline, which PySyncObj compares strictly."""
        due = self._SyncObj__newAppendEntriesTime if self.is_leader else self._SyncObj__raftElectionDeadline
        return math.nextafter(due, math.inf)

    # -- transitions ---------------------------------------------------------------------------------------

    def run_tick(self) -> None:
        """Run one tick of PySyncObj. It calls the hooks below, in that order."""
        if self._SyncObj__raftState == _State.LEADER:
            is_idle = (
                not self.checks_quorum_continuously
                and self.now < self._SyncObj__newAppendEntriesTime
                and self._SyncObj__raftLastApplied == self.journal.last_index
            )
        else:
            is_idle = (
                self.now < self._SyncObj__raftElectionDeadline
                and self._SyncObj__raftLastApplied == self._SyncObj__raftCommitIndex
            )
        if is_idle:  # in most ticks, PySyncObj has nothing to do
            self.append_proposals()
            self.compact_log()
        else:
            self._onTick(0.0)

    def become_follower(self, term: int, leader: str | None) -> None:
        """Adopt a term. With a leader, follow it and restart the election timer."""
        if leader is None:
            self._SyncObj__setCurrentTerm(term, None)
            self._SyncObj__setState(_State.FOLLOWER)
            self._SyncObj__raftLeader = None
            return
        peer = self._nodes[leader]
        if peer is self._SyncObj__raftLeader and term == self._SyncObj__raftCurrentTerm and self.role == "follower":
            self.set_election_deadline(self.now + self.draw_election_timeout())  # nothing else changes
            return
        self._SyncObj__onMessageReceived(peer, {"type": "append_entries", "term": term, "commit_index": 0})

    def set_servers(self, voters: Collection[str], followers: Collection[str]) -> None:
        """Count these voters from now on, and track the logs of these other servers.

        PySyncObj always counts this member. If it is no voter, it is therefore also listed as a peer that never
        responds. One vote more of two voters more is the same majority.
        """
        self._peers, self.is_voter = sorted(set(voters) - {self.name}), self.name in voters
        counted = self._peers if self.is_voter else [*self._peers, self.name]
        self._SyncObj__otherNodes = _SortedPeers(self._nodes[name] for name in counted)
        self._SyncObj__readonlyNodes = _SortedPeers(self._nodes[name] for name in followers if name not in counted)
        for name in (*counted, *followers):
            self._SyncObj__raftMatchIndex.setdefault(self._nodes[name], 0)
            self._SyncObj__lastResponseTime.setdefault(self._nodes[name], self.now)

    def step_down(self) -> None:
        """Stop leading, and stay in this term."""
        self._SyncObj__setState(_State.FOLLOWER)
        self.forget_leader()

    def grant_vote(self, candidate: str, request: RequestVote) -> None:
        """Vote for a candidate if the rules of the paper allow it (5.2, 5.4.1)."""
        self._SyncObj__onMessageReceived(
            self._nodes[candidate],
            {
                "type": "request_vote",
                "term": request.term,
                "last_log_index": request.last_index,
                "last_log_term": request.last_term,
            },
        )

    def count_vote(self, voter: str, vote: Vote) -> None:
        """Count a vote; with a majority, become the leader."""
        self._SyncObj__onMessageReceived(self._nodes[voter], {"type": "response_vote", "term": vote.term})

    def vote_for_self(self) -> None:
        """Use up this term's vote, so that no candidate gets it."""
        self._SyncObj__setCurrentTerm(self.term, self.name)

    def forget_leader(self) -> None:
        """Follow no leader until one sends a message."""
        self._SyncObj__raftLeader = None

    def commit_to(self, index: int) -> None:
        """Raise the commit index of a follower."""
        self._SyncObj__raftCommitIndex = max(self.commit_index, index)

    def set_applied(self, index: int) -> None:
        """Record that a snapshot replaced the state machine's state, up to this index."""
        self._SyncObj__raftLastApplied = index
        self.commit_to(index)

    def record_match(self, peer: str, match_index: int) -> None:
        """Record that a follower responded, and how far its log matches."""
        node = self._nodes[peer]
        self._SyncObj__lastResponseTime[node] = self.now
        self._SyncObj__raftMatchIndex[node] = max(self._SyncObj__raftMatchIndex[node], match_index)

    def reset_match(self, peer: str) -> None:
        """Forget how far a follower's log matches."""
        self._SyncObj__raftMatchIndex[self._nodes[peer]] = 0

    def set_election_deadline(self, at: float) -> None:
        self._SyncObj__raftElectionDeadline = at

    def set_heartbeat_deadline(self, at: float) -> None:
        self._SyncObj__newAppendEntriesTime = at

    # -- hooks ---------------------------------------------------------------------------------------------

    # The core implements these methods. The overrides below call them in the order of a tick.

    def draw_election_timeout(self) -> float:
        raise NotImplementedError

    def on_election_timeout(self) -> bool:
        raise NotImplementedError

    def on_role_changed(self, before: Role) -> None: ...
    def on_elected(self) -> None: ...
    def apply_entry(self, command: bytes) -> None: ...
    def broadcast_appends(self) -> None: ...
    def append_proposals(self) -> None: ...
    def compact_log(self) -> None: ...

    def _SyncObj__generateRaftTimeout(self) -> float:
        return self.draw_election_timeout()

    def _SyncObj__connectedToAnyone(self) -> bool:
        return self.on_election_timeout()

    def _SyncObj__onBecomeLeader(self) -> None:
        self.on_elected()
        super()._SyncObj__onBecomeLeader()

    def _SyncObj__doApplyCommand(self, command: bytes) -> None:
        self.apply_entry(command)

    def _SyncObj__sendAppendEntries(self) -> None:
        self.broadcast_appends()

    def _checkCommandsToApply(self) -> None:
        self.append_proposals()

    def _SyncObj__tryLogCompaction(self) -> None:
        self.compact_log()
