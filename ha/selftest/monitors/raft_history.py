"""What the monitors of consensus remember of one history. A restore or a forced new cluster begins another one."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection
from typing import NamedTuple

from ha.model.raft import Configuration
from ha.model.raft.journal import Journal


class Synced(NamedTuple):
    """What a member must not forget. `committed`: the last committed entry on its disk."""

    term: int = 0
    vote: str | None = None
    committed: int = 0


class RaftHistory:
    """Members have the names that `ha.model.raft` gives them. One that was added is not named after its node."""

    def __init__(self, commit_index: int) -> None:
        self.commit_index = commit_index
        self.committed: dict[int, int] = {}
        """The term of each committed index."""
        self.committed_configuration = 0
        """The index of the last one."""
        self.configurations: dict[tuple[int, int], Configuration] = {}
        """All that any member has appended, by index and term."""
        self.leaders: dict[int, str] = {}
        """The leader of each term."""
        self.votes: defaultdict[tuple[str, int], set[str]] = defaultdict(set)
        """The voters, by candidate and term."""
        self.holders: defaultdict[tuple[int, int], set[str]] = defaultdict(set)
        """The members that have synced an entry, by index and term."""
        self.synced: defaultdict[str, Synced] = defaultdict(Synced)
        self.sessions: dict[str, int] = {}
        """The last incarnation that each member has synced and used."""
        self.heard_leader_s: dict[str, float] = {}
        self.restored: set[str] = set()

    def holds(self, journal: Journal, index: int) -> bool:
        """Report whether a journal has this committed entry."""
        if index <= journal.first_index:
            return True
        return index <= journal.last_index and journal.term_at(index) == self.committed.get(index)

    def configuration(self, journal: Journal, last_index: int) -> Configuration:
        """Return the latest configuration in a log, up to an index."""
        assert journal.origin is not None
        latest = journal.origin.configuration
        for (index, term), configuration in self.configurations.items():
            if latest.index < index <= last_index:
                held = journal.term_at(index) if index >= journal.first_index else self.committed.get(index)
                latest = configuration if held == term else latest
        return latest


def is_majority(names: Collection[str], configuration: Configuration) -> bool:
    """Only voters count: neither learners nor members that were removed."""
    voters = configuration.voters
    return 2 * sum(voter in names for voter in voters) > len(voters)
