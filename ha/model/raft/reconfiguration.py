"""The core's half of membership changes: the configurations in a log, and the changes that wait on a leader.

`ha.model.raft.configuration` explains the rules.
"""

from __future__ import annotations

from collections import deque

from ha.model.raft.adapter import SyncObjAdapter
from ha.model.raft.configuration import CONFIGURATION, Change, Configuration, Objection, decode_configuration
from ha.model.raft.journal import Journal
from ha.model.raft.messages import ChangeRefused, ChangeRequest

MAX_QUEUED = 64
IN_SYNC = 0.9
"""The share of the leader's log that a learner needs for its promotion (etcd's ``readyPercent``)."""


class Configurations:
    """The configuration that a member has applied, and the later ones in its log."""

    def __init__(self, journal: Journal, first: Configuration) -> None:
        self._journal = journal
        self.applied = first
        self.unapplied: list[Configuration] = []

    @property
    def latest(self) -> Configuration:
        """The one that is in force."""
        return self.unapplied[-1] if self.unapplied else self.applied

    @property
    def addresses(self) -> dict[str, str]:
        """The servers to talk to. One that is being removed still receives the log, and so learns of its removal."""
        return {server.name: server.address for one in (self.applied, *self.unapplied) for server in one.servers}

    def may_campaign(self, name: str) -> bool:
        """A voter may be needed until its removal is committed, although its own vote does not count (thesis 4.2.2)."""
        return any(name in one.voters for one in (self.applied, *self.unapplied))

    def reload(self, applied: Configuration | None, applied_index: int) -> None:
        """Read the log again, after a configuration was appended, truncated, applied or restored."""
        if applied is not None and applied.index > self.applied.index:
            self.applied = applied
        start = max(applied_index, self.applied.index) + 1 - self._journal.first_index
        commands = (command for command, _, _ in self._journal.entries[max(start, 0) :])
        self.unapplied = [decode_configuration(command) for command in commands if command[:1] == CONFIGURATION]


class ChangeQueue:
    """The changes that a leader has received. It decides on them one at a time."""

    def __init__(self, raft: SyncObjAdapter, configurations: Configurations) -> None:
        self._raft, self._configurations = raft, configurations
        self.requests: deque[tuple[str, ChangeRequest]] = deque(maxlen=MAX_QUEUED)
        self.refusals: list[tuple[str, ChangeRefused]] = []
        """For the driver to deliver, each with the member that sent the request."""

    def take_next(self) -> Configuration | None:
        """Return the configuration to append now, if there is one."""
        current = self._configurations.latest
        if not (self.requests or current.index) or not self._is_term_committed() or not self._is_last_committed():
            return None
        index = self._raft.journal.last_index + 1
        for server in current.servers:
            if server.suffrage == "joining":
                return current.changed(Change("promote", server), index=index)
        while self.requests:
            peer, request = self.requests.popleft()
            objection = current.objection(request.change) or self._check_progress(request.change)
            if objection is None:
                return current.changed(request.change, index=index, request=request.id)
            self.refusals.append((peer, ChangeRefused(request.id, objection)))
        return None

    def _is_term_committed(self) -> bool:
        return self._raft.commit_index >= self._raft.first_index_of_term

    def _is_last_committed(self) -> bool:
        return self._raft.commit_index >= self._configurations.latest.index

    def _check_progress(self, change: Change) -> Objection | None:
        raft = self._raft
        is_behind = (
            change.kind == "promote" and raft.match_index(change.server.name) < IN_SYNC * raft.journal.last_index
        )
        return "not in sync" if is_behind else None
