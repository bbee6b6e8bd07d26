"""The core stays safe while members change, crash and are partitioned, and while messages are lost or late."""

from __future__ import annotations

from random import Random

import pytest

from ha.model.raft.configuration import CONFIGURATION
from tests.unit.model.raft.changes import join, request
from tests.unit.model.raft.schedules import Schedule, led_by

_EVENTS = {"deliver": 70, "change": 8, "propose": 8, "campaign": 6, "split": 3, "restart": 2, "transfer and compact": 3}
_NEW_NAMES = "EFGHIJKLMNOP"


class Run:
    """Random events on one schedule. After each, `check` compares all members with what was seen before."""

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.schedule: Schedule = led_by("A", "ABCD"[: self.random.randint(1, 4)])
        self.side = set(self.schedule.names)
        self.leaders: dict[int, str] = {}
        self.committed: dict[int, tuple[bytes, int, int]] = {}
        self.unused = list(_NEW_NAMES)

    def act(self) -> None:
        random, schedule = self.random, self.schedule
        name = random.choice(schedule.names)
        leader = random.choice([one for one in schedule.names if schedule.members[one].is_leader()] or [name])
        match random.choices(list(_EVENTS), list(_EVENTS.values()))[0]:
            case "deliver":
                self.deliver()
            case "change":
                self.change(leader)
            case "propose":
                schedule.propose(leader, random.randbytes(4))
            case "campaign":
                schedule.now += 0.9
                schedule.members[name].expire_election_timer()
            case "split":
                self.side = {one for one in schedule.names if random.random() < 0.7}
            case "restart":
                journal = schedule.members[name].journal
                schedule.crash(name)
                schedule.start(name, journal=journal)
            case _:
                schedule.members[leader].core.transfer_leadership(name)
                self.compact(name)

    def deliver(self) -> None:
        schedule = self.schedule
        schedule.now += 0.04
        messages, schedule.in_flight = schedule.in_flight, []
        for item in messages:
            luck = self.random.random()
            if luck < 0.1 and len(messages) < 200:
                schedule.in_flight.append(item)
            elif luck < 0.95 and (item[0] in self.side) == (item[1] in self.side):
                schedule.deliver([item])
        for name in schedule.names:
            schedule.tick(name)
            self.check(name)
            for server in schedule.members[name].core.configurations.applied.servers:
                if server.name not in schedule.names:
                    join(schedule, server.name, name)

    def change(self, leader: str) -> None:
        servers = self.schedule.members[leader].core.configurations.latest.servers
        if self.unused and self.random.random() < 1.5 / len(servers):
            request(self.schedule, leader, "add", self.unused.pop(), self.random.choice(["voter", "learner"]))
        else:
            request(self.schedule, leader, self.random.choice(["remove", "promote"]), self.random.choice(servers).name)

    def compact(self, name: str) -> None:
        member = self.schedule.members[name]
        member.tick()
        self.check(name)
        if member.core.applied_index > (member.journal.snapshot.index if member.journal.snapshot else 1):
            member.journal._drop_next()
            member.compact()

    def check(self, name: str) -> None:
        member = self.schedule.members[name]
        journal = member.journal
        if member.is_leader():
            assert self.leaders.setdefault(member.term(), name) == name, "two leaders in one term"
            if member.term() == max(self.leaders) and self.committed:
                assert journal.last_index >= max(self.committed), "a leader lacks a committed entry"
        for entry in journal.entries[1 : member.commit() - journal.first_index + 1]:
            assert self.committed.setdefault(entry[1], entry) == entry, "a committed entry changed"


def run(seed: int) -> int:
    """Return how many changes were committed."""
    one = Run(seed)
    for _ in range(400):
        one.act()
    return sum(command[:1] == CONFIGURATION for command, _, _ in one.committed.values())


@pytest.mark.parametrize("seed", range(12))
def test_one_leader_per_term_and_committed_entries_survive(seed: int) -> None:
    assert run(seed), "a run must change its members"
