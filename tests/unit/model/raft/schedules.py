"""Runs members message by message, with a clock that the test controls. Works on stock PySyncObj and on our core.

A `Schedule` holds the members and the messages in flight. The same steps run on both classes, because `kind` maps
their messages to common names. `StockMember` uses PySyncObj's own journal and serializer; only clock and transport are
replaced.
"""

from __future__ import annotations

import logging
import pickle
from collections.abc import Callable
from random import Random

from pysyncobj import SyncObj, SyncObjConf, replicated
from pysyncobj.node import Node
from pysyncobj.transport import Transport

from ha.model.raft import adapter, messages
from ha.model.raft.core import RaftCore
from ha.model.raft.elections import Timing
from ha.model.raft.journal import Journal
from tests.unit.model.raft.cluster import ListMachine

HEARTBEAT_S, ELECTION_S = 0.1, 1.0
STEP_S = 0.11
FAR = 1e9

logging.getLogger("pysyncobj").addHandler(logging.NullHandler())
logging.getLogger("pysyncobj").propagate = False

KINDS = {
    "append_entries": "append",
    "next_node_idx": "ack",
    "request_vote": "request_vote",
    "response_vote": "vote",
    "Append": "append",
    "Heartbeat": "append",
    "SnapshotChunk": "snapshot",
    "Appended": "ack",
    "Rejected": "ack",
    "SnapshotReceived": "ack",
    "RequestVote": "request_vote",
    "Vote": "vote",
    "TimeoutNow": "timeout_now",
    "FirstDisk": "first_disk",
    "PreVote": "pre_vote",
    "PreVoteGranted": "pre_vote_granted",
    "HigherTerm": "higher_term",
    "MembershipQuery": "who_are_you",
    "MembershipInfo": "i_am",
}


def numbered(prefix: str, count: int) -> list[bytes]:
    """Return different commands."""
    return [b"%s%d" % (prefix.encode(), number) for number in range(count)]


def kind(message) -> str:
    if isinstance(message, dict):
        if message["type"] == "append_entries" and message.get("serialized"):
            return "snapshot"
        return KINDS.get(message["type"], message["type"])
    return KINDS[type(message).__name__]


class Schedule:
    """The members, the messages in flight, and the time."""

    def __init__(self, names: str, make: Callable[..., Member], *, now: float = 1000.0, **options) -> None:
        self.names, self.make, self.options = list(names), make, options
        self.now = now
        self.in_flight: list[tuple[str, str, object]] = []
        self.members: dict[str, Member] = {}
        self.clock_reads = 0
        for name in self.names:
            self.start(name)

    def clock(self) -> float:
        self.clock_reads += 1
        return self.now

    def start(self, name: str, **options) -> Member:
        self.members[name] = member = self.make(self, name, **{**self.options, **options})
        member.postpone_election()
        for other in self.names:
            if other != name and other in self.members:
                member.connect(other)
                self.members[other].connect(name)
        return member

    def crash(self, *names: str) -> None:
        for name in names:
            self.members.pop(name).close()
        self.in_flight = [item for item in self.in_flight if item[0] in self.members and item[1] in self.members]

    def take(self, source=None, destination=None, what: str | None = None) -> list[tuple[str, str, object]]:
        """Remove and return messages in flight, to deliver them later, twice, or never."""
        taken = [
            item
            for item in self.in_flight
            if (source is None or item[0] in source)
            and (destination is None or item[1] in destination)
            and (what is None or kind(item[2]) == what)
        ]
        self.in_flight = [item for item in self.in_flight if item not in taken]
        return taken

    def deliver(self, items) -> None:
        for source, destination, message in items:
            if destination in self.members:
                self.members[destination].receive(source, message)

    def exchange(self, names: str, others: str) -> None:
        """Deliver the messages from some members to others, and then the responses."""
        self.deliver(self.take(names, others))
        self.deliver(self.take(others, names))

    def tick(self, *names: str) -> None:
        for name in names:
            self.members[name].tick()

    def propose(self, name: str, *commands: bytes) -> None:
        for command in commands:
            self.members[name].propose(command)

    def flush(self, leader: str) -> None:
        """Let a leader append its proposals and send them. Stock PySyncObj sends them with the next heartbeat."""
        self.tick(leader)
        self.now += STEP_S
        self.tick(leader)

    def settle(self, only: str, rounds: int = 8) -> None:
        """Deliver messages among some members for a few rounds, without an election timeout."""
        for _ in range(rounds):
            self.tick(*only)
            self.deliver(self.take(only, only))
            self.now += STEP_S
            for name in only:
                self.members[name].postpone_election()
        self.tick(*only)

    def campaign(self, name: str, voters: str | None) -> None:
        """Let a member become a candidate that has no votes yet."""
        self.members[name].expire_election_timer()
        self.tick(name)
        self.deliver(self.take(name, voters, "pre_vote"))
        self.deliver(self.take(voters, name, "pre_vote_granted"))
        self.tick(name)

    def elect(self, name: str, voters: str) -> None:
        """Let a member win an election with the votes of these voters."""
        self.now += 2 * ELECTION_S
        for _ in range(4):
            self.members[name].expire_election_timer()
            self.tick(name)
            for what, response in (("pre_vote", "pre_vote_granted"), ("request_vote", "vote")):
                self.deliver(self.take([name], voters, what))
                self.deliver(self.take(voters, [name], response))
                self.deliver(self.take(voters, [name], "higher_term"))
                self.take(what=what)
                self.tick(name)
            if self.members[name].is_leader():
                return
        raise AssertionError(f"{name} was not elected")

    def lose_disk(self, name: str, disk: int = 7) -> OurMember:
        """Restart a member with an empty disk: as a newcomer."""
        self.crash(name)
        journal = Journal()
        journal.disk_id, journal.is_newcomer = disk, True
        return self.start(name, journal=journal)


class Member:
    """The common interface of both classes."""

    def __init__(self, schedule: Schedule, name: str) -> None:
        self.schedule, self.name = schedule, name
        self.others = [other for other in schedule.names if other != name]

    def postpone_election(self) -> None:
        self.core._SyncObj__raftElectionDeadline = FAR

    def expire_election_timer(self) -> None:
        self.core._SyncObj__raftElectionDeadline = 0

    def close(self) -> None:
        """Close files without writing anything."""

    def is_leader(self) -> bool:
        return self.core._isLeader()

    def term(self) -> int:
        return self.core.raftCurrentTerm

    def commit(self) -> int:
        return self.core.raftCommitIndex

    def last(self) -> int:
        return self.core._SyncObj__raftLog[-1][1]


class _Transport(Transport):
    def __init__(self, schedule: Schedule, name: str) -> None:
        super().__init__(None, None, None)
        self._schedule, self._name = schedule, name

    def send(self, node, message) -> bool:
        self._schedule.in_flight.append((self._name, node.id, pickle.loads(pickle.dumps(message))))
        return True


class Stock(SyncObj):
    """Stock PySyncObj that replicates a list."""

    def __init__(self, *args, **kwargs) -> None:
        super().__init__(*args, **kwargs)
        self.commands: list[bytes] = []

    @replicated
    def put(self, command: bytes) -> int:
        self.commands.append(command)
        return len(self.commands)


class StockMember(Member):
    def __init__(self, schedule: Schedule, name: str, **conf) -> None:
        super().__init__(schedule, name)
        directory = conf.pop("directory", None)
        settings = {"logCompactionMinEntries": 10**9, "logCompactionMinTime": 10**9, "useFork": False, **conf}
        if directory is not None:
            settings["journalFile"] = str(directory / f"{name}.journal")
            if settings.pop("dump", True):
                settings["fullDumpFile"] = str(directory / f"{name}.dump")
        self.enter()
        self.transport = _Transport(schedule, name)
        self.core = Stock(
            Node(name),
            [Node(other) for other in self.others],
            conf=SyncObjConf(autoTick=False, **settings),
            transport=self.transport,
            nodeClass=Node,
        )
        self.outcomes: dict[bytes, object] = {}

    def enter(self) -> None:
        adapter._clock = self.schedule.clock

    def connect(self, other: str) -> None:
        self.transport._onNodeConnected(Node(other))

    def close(self) -> None:
        self.core._SyncObj__raftLog._destroy()

    def propose(self, command: bytes) -> None:
        def complete(result, failure) -> None:
            self.outcomes[command] = failure or "ok"

        self.enter()
        self.core.put(command, callback=complete)

    def acknowledged(self) -> set[bytes]:
        return {command for command, outcome in self.outcomes.items() if outcome == "ok"}

    def receive(self, source: str, message) -> None:
        self.enter()
        self.transport._onMessageReceived(Node(source), message)

    def tick(self) -> None:
        self.enter()
        self.core.doTick(0)

    @property
    def commands(self) -> list[bytes]:
        return self.core.commands

    def compact(self) -> None:
        self.core.forceLogCompaction()
        self.tick()

    def request_vote(self, term: int, last_index: int = 1, last_term: int = 0) -> object:
        return {"type": "request_vote", "term": term, "last_log_index": last_index, "last_log_term": last_term}


class _Machine(ListMachine):
    def admit(self, member: str) -> None:
        """Do nothing: there are no sessions."""


class OurMember(Member):
    def __init__(self, schedule: Schedule, name: str, *, journal: Journal | None = None, snapshot_every=10**9) -> None:
        super().__init__(schedule, name)
        self.machine = _Machine()
        self.journal = journal or Journal()
        self.proposed: list[bytes] = []
        self.core = RaftCore(
            name,
            self.others,
            journal=self.journal,
            machine=self.machine,
            clock=schedule.clock,
            random=Random(name),
            timing=Timing(HEARTBEAT_S, ELECTION_S, snapshot_every),
        )

    def connect(self, other: str) -> None:
        self.core.peer_connected(other)

    def propose(self, command: bytes) -> None:
        self.proposed.append(command)
        self.core.propose(command)

    def acknowledged(self) -> set[bytes]:
        """Return the proposals whose callers would have a result."""
        return set(self.proposed) & set(self.commands)

    def receive(self, source: str, message: messages.RaftMessage) -> None:
        self.core.step(source, message)
        self._collect()

    def tick(self) -> None:
        self.core.tick()
        self._collect()

    def _collect(self) -> None:
        for queue in (self.core.messages, self.core.messages_after_sync):
            self.schedule.in_flight += [(self.name, peer, message) for peer, message in queue]
            queue.clear()

    @property
    def commands(self) -> list[bytes]:
        return self.machine.commands

    def compact(self) -> None:
        before, self.core._timing = self.core._timing, self.core._timing._replace(snapshot_every=1)
        self.tick()
        self.core._timing = before
        following = self.journal._next
        following.snapshot.pieces.extend(following.missing_pieces)
        self.journal._shorten_log(following)

    def request_vote(self, term: int, last_index: int = 1, last_term: int = 0) -> object:
        return messages.RequestVote(term, last_index, last_term)


def led_by(leader: str, names: str, member: type[Member] = OurMember, **options) -> Schedule:
    """Return a schedule in which this member leads and all logs match."""
    schedule = Schedule(names, member, **options)
    schedule.elect(leader, names.replace(leader, ""))
    schedule.settle(names)
    return schedule
