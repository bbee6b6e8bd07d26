"""How a disk becomes a member's: when a cluster is founded, when a server is added, and after a member lost its disk.

Raft lets a member return after a crash because it remembers its votes and the entries that it acknowledged. A member
whose disk was emptied or replaced remembers nothing. If the others trusted it, it could vote twice in a term, and the
quorum behind an acknowledged entry could have a hole. The member itself cannot know that it ever had another disk.

So every disk has an identity. A member draws it when it finds the disk empty, and makes it durable before it sends
anything. Until the disk is a member's, its owner is a **newcomer**. It grants no votes and no pre-votes, does not
campaign and does not propose. The leader sends it the log like any follower, but ignores its responses: for commits,
for read indexes and for the check that a majority still responds. Unlike a learner (`ha.model.raft.configuration`), a
newcomer may be a voter of the configuration, and then a majority needs one more of the others. A newcomer becomes a
member in one of three ways.

**Founding.** Nothing was ever acknowledged if at some moment *all* disks of the cluster were newcomers'. A newcomer
asks every peer (`MembershipQuery`). When all have responded that they are newcomers, it asks a second time. If all
responses are the same, disks included, then all were newcomers at the moment between the two rounds. The newcomer
becomes a member and records the disks of that moment, the *founders*. It sends them to every peer, and to any peer that
asks. A newcomer that finds its own disk among them becomes a member too: it was a newcomer at that moment, and still
is. Crashes in between do no harm, because the identities are durable.

**Admission.** When a newcomer responds to a leader, the leader appends an entry that names the newcomer and its disk
(`Admission`). A newcomer becomes a member when it applies an entry with its own disk, or restores a snapshot that
contains it. Why this is safe: let W be the newcomer, T the term in which the entry was committed, and F the majority
that holds the entry (W is not part of it).

* *Entries.* Every entry that W's old disk helped to acknowledge up to term T is in the log of T's leader, before the
  admission (paper 5.4.3: the votes of the old disk were valid when it cast them). The old disk acknowledged nothing
  after it was lost. So W holds all these entries again before its responses count.
* *Votes up to T.* W does not vote in the term in which it becomes a member, which is at least T, nor in earlier terms.
* *Votes after T.* Let X be a candidate that holds a vote of the old disk in a later term. X became a candidate before
  the disk was lost, so X lacks the admission. X also needs a vote from F, because the members outside F, W included,
  are no majority. But each member of F that learns of the later term after it received the admission finds that X's
  log is behind its own (paper 5.4.1).

**First disk.** A server that was just added may be needed for the very majority that would admit it: in a cluster of
one, for example. But its first disk has forgotten nothing. Each voter durably records the first disk with which it sees
a server that has not started yet, and confirms only that one (`FirstDisk`). A newcomer that a majority of the other
voters confirms is a member. Two disks cannot both have such a majority, unless these voters change or lose their own
disks before the server has published that it started.

So the log itself records which disk belongs to which member, and no configuration has to distinguish a new cluster from
an old one. The price: a new cluster waits for all its members, and of `2 f + 1` members, f + 1 others must be up before
one can return. If a majority loses its disks, the rest stops, which is right.

Rejected:

* a configuration option (etcd's ``initial-cluster-state``): a static pod cannot change it once the cluster runs;
* admitting a newcomer once its log is as long as the leader's: this forgets its votes;
* asking f + 1 others for their state (Viewstamped Replication Revisited, 4.3): this is unsafe while a candidate holds
  votes from before the loss (Michael et al., "Recovering Shared Objects Without Stable Storage", DISC 2017).
"""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from ha.model.raft.configuration import Origin
from ha.model.raft.journal import Journal
from ha.model.raft.messages import FirstDisk, MembershipInfo, MembershipQuery, Message

_ADMISSION = b"\x7f"
"""The first byte of the command; PySyncObj uses smaller ones."""


class Admission(msgspec.Struct, frozen=True, array_like=True):
    """From this entry on, the disk belongs to the member."""

    member: str
    disk: int


def encode_admission(member: str, disk: int) -> bytes:
    return _ADMISSION + msgspec.msgpack.encode(Admission(member, disk))


def decode_admission(command: bytes) -> Admission | None:
    """Return None for any other command."""
    return msgspec.msgpack.decode(command[1:], type=Admission) if command[:1] == _ADMISSION else None


class Founding:
    """Exchanges disk identities with the peers until a new cluster can be founded, or a first disk is confirmed."""

    def __init__(
        self,
        origin: Origin,
        journal: Journal,
        messages: list[tuple[str, Message]],
        become_member: Callable[[dict[str, int]], None],
    ) -> None:
        """`messages` takes what to send after the next sync. `become_member` is called with the founders."""
        self._name, self._journal = origin.name, journal
        self._history = origin.history
        self.configuration = origin.configuration
        """The latest one."""
        self._confirmed_by: set[str] = set()
        self._messages, self._become_member = messages, become_member
        self._round = 0
        self._responses: dict[str, int] = {}
        """The disks of the peers that responded in this round that they are newcomers."""
        self._previous: dict[str, int] = {}
        """The responses of the last complete round."""

    @property
    def _peers(self) -> list[str]:
        return sorted(set(self.configuration.voters) - {self._name})

    def query_peers(self) -> None:
        """Begin a new round."""
        self._round += 1
        self._responses = {}
        self._messages += [(peer, MembershipQuery(self._journal.disk_id, self._round)) for peer in self._peers]
        self._finish_round()

    def on_query(self, peer: str, query: MembershipQuery) -> None:
        self._messages.append((peer, self._info(query.round)))
        server, journal = self.configuration.find(peer), self._journal
        if server is not None and not server.has_started and not journal.is_newcomer:
            if peer not in journal.first_disks:
                journal.set_first_disk(peer, query.disk)
            if journal.first_disks[peer] == query.disk:
                self._messages.append((peer, FirstDisk(query.disk)))

    def on_first_disk(self, peer: str, confirmation: FirstDisk) -> None:
        if self._journal.is_newcomer and confirmation.disk == self._journal.disk_id:
            self._confirmed_by.add(peer)
            if 2 * len(self._confirmed_by.intersection(self._peers)) > len(self._peers):
                self._become_member({})

    def on_info(self, peer: str, info: MembershipInfo) -> None:
        if not self._journal.is_newcomer:
            return
        if info.founders.get(self._name) == self._journal.disk_id:
            self._become_member(info.founders)
        elif info.is_newcomer and info.round == self._round:
            self._responses[peer] = info.disk
            self._finish_round()

    def _info(self, round_: int) -> MembershipInfo:
        return MembershipInfo(self._journal.disk_id, self._journal.is_newcomer, self._journal.founders, round_)

    def _finish_round(self) -> None:
        """Found the cluster if two complete rounds in a row had the same responses."""
        if self._history or self.configuration.index or len(self._responses) < len(self._peers):
            return
        if self._responses == self._previous:
            self._become_member({**self._previous, self._name: self._journal.disk_id})
            self._messages += [(peer, self._info(0)) for peer in self._peers]
        else:
            self._previous = self._responses
            self.query_peers()
