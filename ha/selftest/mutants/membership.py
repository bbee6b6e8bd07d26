"""Mutants of membership changes. They show only in a run with steps that change the members."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from ha.model.raft import bootstrap
from ha.model.raft.adapter import SyncObjAdapter
from ha.model.raft.core import RaftCore
from ha.model.raft.journal import Journal
from ha.model.raft.reconfiguration import ChangeQueue
from ha.model.raft.state import ReplicatedState
from ha.selftest.mutants import Patch, after, mutant
from ha.world import Host


@mutant("changes-overlap", "raft", "a leader changes the members again before the previous change is committed")
def _changes_overlap() -> Sequence[Patch]:
    return [(ChangeQueue, "_is_last_committed", lambda _self: True)]


@mutant("change-before-first-commit", "raft", "a new leader changes the members before it commits an entry of its term")
def _change_before_first_commit() -> Sequence[Patch]:
    return [(ChangeQueue, "_is_term_committed", lambda _self: True)]


@mutant("learner-counted", "raft", "the acknowledgement of a learner counts towards the majority that commits")
def _learner_counted() -> Sequence[Patch]:
    original = RaftCore.tick

    def tick(self: RaftCore) -> None:
        latest = self.configurations.latest
        if self.is_leader and self.is_voter and len(latest.voters) < len(latest.servers):
            others = [self.match_index(server.name) for server in latest.servers if server.name != self.name]
            reached = sorted([self.journal.last_index, *others], reverse=True)[len(latest.voters) // 2]
            if reached > self.commit_index and self.journal.term_at(reached) == self.term:
                self.commit_to(reached)
        original(self)

    return [(RaftCore, "tick", tick)]


@mutant("removed-leader-counted", "raft", "a leader that removes itself still counts itself towards the majority")
def _removed_leader_counted() -> Sequence[Patch]:
    original = SyncObjAdapter.set_servers

    def set_servers(self: SyncObjAdapter, voters: Collection[str], followers: Collection[str]) -> None:
        original(self, {*voters, self.name} if self.is_leader else voters, followers)
        self.is_voter = self.name in voters

    return [(SyncObjAdapter, "set_servers", set_servers)]


@mutant("snapshot-forgets-members", "raft", "a member that restores a snapshot falls back to its first configuration")
def _snapshot_forgets_members() -> Sequence[Patch]:
    def restore(self: ReplicatedState, *_: object) -> None:
        self.configuration = None

    return [after(ReplicatedState, "restore", restore)]


@mutant("forced-cluster-drops-log", "raft", "a forced new cluster keeps only the survivor's snapshot, not its log")
def _forced_cluster_drops_log() -> Sequence[Patch]:
    original = bootstrap.force_new_cluster

    async def force_new_cluster(host: Host, journal: Journal) -> None:
        kept = journal.first_index if journal.snapshot is None else journal.snapshot.index
        if journal.last_index > kept:
            journal.truncate(kept + 1)
        await original(host, journal)

    return [(bootstrap, "force_new_cluster", force_new_cluster)]
