"""Membership changes in a `Schedule`."""

from __future__ import annotations

from ha.model.raft import Change, Origin, Server
from ha.model.raft.journal import Journal
from ha.model.raft.messages import ChangeRequest
from tests.unit.model.raft.schedules import OurMember, Schedule


def request(schedule: Schedule, leader: str, kind: str, name: str, suffrage: str = "learner") -> None:
    """Ask a member for a change, and let it take a turn."""
    schedule.members[leader].receive(leader, ChangeRequest(1, Change(kind, Server(name, name, suffrage))))
    schedule.tick(leader)


def join(schedule: Schedule, name: str, peer: str, *, disk: int = 1) -> OurMember:
    """Start a server with an empty disk, and with the configuration that a peer has applied."""
    journal = Journal()
    journal.origin = Origin(name, schedule.members[peer].core.configurations.applied)
    journal.disk_id, journal.is_newcomer = disk, True
    if name not in schedule.names:
        schedule.names.append(name)
    return schedule.start(name, journal=journal)


def voters(schedule: Schedule, name: str) -> str:
    return "".join(schedule.members[name].core.configurations.latest.voters)
