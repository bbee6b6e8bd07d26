"""The leader's half of log replication: what to send to each follower, and what their responses mean.

The leader sends optimistically: it advances a follower's `next_index` when it sends, not when the follower responds, as
far as the window allows. A rejection takes `next_index` back. Rejections of appends that were sent before that are
ignored. Otherwise a pipeline of rejected appends would be sent again once for each rejection.

A follower that needs an entry which the log no longer holds receives the snapshot instead (`ha.model.raft.snapshots`).

A learner (`ha.model.raft.configuration`) receives the log, and only the voters' responses make a majority.

A newcomer (`ha.model.raft.admission`) receives the log like any follower, but its responses count for nothing: not for
the commit index, not for a read index, and not for the leader's check that a majority still responds. When a follower's
response names a new disk, the leader proposes an entry that admits it.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable, Sequence
from operator import itemgetter
from typing import TypeAlias

from ha.model.raft.adapter import SyncObjAdapter
from ha.model.raft.admission import encode_admission
from ha.model.raft.messages import (
    NO_RESPONSE,
    Append,
    Appended,
    Entry,
    Heartbeat,
    Rejected,
    SnapshotReceived,
)
from ha.model.raft.snapshots import Transfer
from ha.model.raft.state import ReplicatedState

BATCH_BYTES = 1 << 20
WINDOW_BYTES = 4 << 20
Response: TypeAlias = Appended | Rejected | SnapshotReceived
_command = itemgetter(0)


class Progress:
    """What the leader knows of one follower."""

    def __init__(self, next_index: int, newcomer_disk: int = 0) -> None:
        self.next_index = next_index
        self.newcomer_disk = newcomer_disk
        """0: the follower is a member."""
        self.acknowledged_sequence = 0
        self.transfer: Transfer | None = None
        self._ignore_before = 0
        self._in_flight: deque[tuple[int, int]] = deque()
        self._in_flight_bytes = 0

    @property
    def has_room(self) -> bool:
        """Whether the window allows more entries before some are acknowledged."""
        return self._in_flight_bytes < WINDOW_BYTES

    def on_sent(self, entries: list[Entry]) -> None:
        size = sum(map(len, map(_command, entries)))
        self.next_index = entries[-1][1] + 1
        self._in_flight.append((entries[-1][1], size))
        self._in_flight_bytes += size

    def on_match(self, match_index: int) -> None:
        self.next_index = max(self.next_index, match_index + 1)
        while self._in_flight and self._in_flight[0][0] <= match_index:
            self._in_flight_bytes -= self._in_flight.popleft()[1]

    def on_reject(self, sequence: int, next_index: int, *, next_sequence: int) -> bool:
        """Go back to `next_index`. Return False if an earlier rejection has caused that already."""
        if sequence < self._ignore_before:
            return False
        self.restart(next_index, next_sequence=next_sequence)
        return True

    def retry_transfer(self, sequence: int) -> bool:
        """Return whether to send the last chunk again: the follower responded to a later broadcast, so it is lost."""
        transfer = self.transfer
        if transfer is None or not transfer.is_waiting or sequence <= transfer.sent_sequence:
            return False
        transfer.is_waiting = False
        return True

    def restart(self, next_index: int, *, next_sequence: int) -> None:
        """Send again from `next_index`. What is in flight is lost or will be rejected."""
        self.next_index = next_index
        self._ignore_before = next_sequence
        self._in_flight.clear()
        self._in_flight_bytes = 0
        if self.transfer is not None:
            self.transfer.offset, self.transfer.is_waiting = 0, False


class Replicator:
    """Sends the log to the followers while this member leads."""

    def __init__(self, raft: SyncObjAdapter, state: ReplicatedState, heartbeat_s: float) -> None:
        self._raft, self._journal, self._state = raft, raft.journal, state
        self._peers: list[str] = []
        self._voters: Sequence[str] = ()
        self._heartbeat_s = heartbeat_s
        self.sequence = 0
        """The number of the last broadcast."""
        self._progress: dict[str, Progress] = {}
        self._connected: set[str] = set()
        self._urgent: set[str] = set()
        """Followers that wait for an append before the next heartbeat."""
        self._announced_commit = 0
        self._admissions: list[bytes] = []

    def start_term(self) -> None:
        """Forget the followers' logs: a new leader knows nothing about them (paper, figure 2)."""
        self._urgent.clear()
        next_index = self._journal.last_index + 1
        self._progress = {peer: Progress(next_index) for peer in self._peers}

    def set_followers(self, followers: Iterable[str], voters: Sequence[str]) -> None:
        """Send to these servers from now on. One that is dropped still learns that its removal is committed."""
        self._peers, self._voters = sorted(followers), voters
        if self._raft.is_leader:
            if self._progress.keys() - self._peers:
                self._announce_commit()
            next_index = self._journal.last_index + 1
            self._progress = {peer: self._progress.get(peer) or Progress(next_index) for peer in self._peers}

    @property
    def has_followers(self) -> bool:
        return bool(self._peers)

    def peer_connected(self, peer: str) -> None:
        """Send to this peer from now on. What was in flight is lost."""
        self._connected.add(peer)
        if self._raft.is_leader and peer in self._progress:
            match = self._raft.match_index(peer)
            next_index = match + 1 if match else self._progress[peer].next_index
            self._progress[peer].restart(next_index, next_sequence=self.sequence + 1)
            self._urgent.add(peer)

    def peer_disconnected(self, peer: str) -> None:
        self._connected.discard(peer)

    def take_admissions(self) -> list[bytes]:
        """Return the commands that admit newcomers; the leader appends them to the log."""
        admissions, self._admissions = self._admissions, []
        return admissions

    def confirmed_sequence(self) -> int:
        """Return the last broadcast that a majority of the voters acknowledged."""
        name, progress = self._raft.name, self._progress
        acknowledged = sorted(self.sequence if v == name else progress[v].acknowledged_sequence for v in self._voters)
        return acknowledged[(len(acknowledged) - 1) // 2]

    # -- sending -------------------------------------------------------------------------------------------

    def broadcast(self) -> None:
        """Send every connected peer the entries that its window allows, or a heartbeat."""
        self._announced_commit = self._raft.commit_index
        self._urgent.clear()
        self._raft.set_heartbeat_deadline(self._raft.now + self._heartbeat_s)
        self._send(self._peers)

    def send_urgent(self) -> None:
        """Send to the followers that cannot wait for the next heartbeat, and announce a new commit index."""
        if self._urgent:
            urgent, self._urgent = sorted(self._urgent), set()
            self._send(urgent)
        if self._raft.commit_index > self._announced_commit:
            self._announce_commit()

    def _send(self, peers: Iterable[str]) -> None:
        self.sequence += 1
        shared: dict[tuple[int, bool], Append] = {}
        for peer in peers:
            if peer in self._connected and peer in self._progress:
                self._send_to(peer, shared)

    def _send_to(self, peer: str, shared: dict[tuple[int, bool], Append]) -> None:
        progress = self._progress[peer]
        if progress.transfer is not None or progress.next_index <= self._journal.first_index:
            self._send_snapshot(peer, progress)
            return
        while True:
            append = self._make_append(progress, shared)
            self._raft.messages.append((peer, append))
            if append.entries:
                progress.on_sent(append.entries)
            if not append.entries or progress.next_index > self._journal.last_index:
                return

    def _make_append(self, progress: Progress, shared: dict[tuple[int, bool], Append]) -> Append:
        """Return the same object for peers with the same progress, so that the transport encodes it once."""
        key = first, has_room = progress.next_index, progress.has_room
        if key not in shared:
            has_entries = has_room and first <= self._journal.last_index
            entries = self._journal.slice(first, BATCH_BYTES) if has_entries else []
            shared[key] = self._append(self.sequence, first - 1, entries)
        return shared[key]

    def _append(self, sequence: int, previous: int, entries: list[Entry]) -> Append:
        raft = self._raft
        return Append(raft.term, sequence, raft.commit_index, previous, self._journal.term_at(previous), entries)

    def _send_snapshot(self, peer: str, progress: Progress) -> None:
        raft = self._raft
        if progress.transfer is None:
            assert self._journal.snapshot is not None, "a compacted log has a snapshot"
            progress.transfer = Transfer(self._journal.snapshot)
        if progress.transfer.is_waiting:
            raft.messages.append((peer, Heartbeat(raft.term, self.sequence)))
        else:
            raft.messages.append((peer, progress.transfer.next_chunk(raft.term, self.sequence)))

    def _announce_commit(self) -> None:
        """Let followers apply before the next heartbeat. They do not respond. This halves the messages per write."""
        self._announced_commit = self._raft.commit_index
        for peer, progress in self._progress.items():
            if peer in self._connected and progress.transfer is None:
                previous = min(progress.next_index - 1, self._journal.last_index)
                if previous >= self._journal.first_index:
                    self._raft.messages.append((peer, self._append(NO_RESPONSE, previous, [])))

    # -- responses -----------------------------------------------------------------------------------------

    def on_response(self, peer: str, response: Response) -> None:
        """Handle a follower's response of the current term."""
        if peer not in self._progress:
            return
        if response.newcomer_disk != self._progress[peer].newcomer_disk:
            self._on_disk_changed(peer, response.newcomer_disk)
        progress = self._progress[peer]
        if not response.newcomer_disk:
            progress.acknowledged_sequence = max(progress.acknowledged_sequence, response.sequence)
        if isinstance(response, Appended):
            self._on_appended(peer, progress, response)
        elif isinstance(response, Rejected):
            self._on_rejected(peer, progress, response)
        else:
            self._on_snapshot_received(peer, progress, response)

    def _on_disk_changed(self, peer: str, newcomer_disk: int) -> None:
        """Start again with a follower that lost its disk. 0: the log has admitted its new disk."""
        self._progress[peer].newcomer_disk = newcomer_disk
        if newcomer_disk:
            self._raft.reset_match(peer)
            self._progress[peer] = Progress(self._journal.last_index + 1, newcomer_disk)
            if self._state.disks.get(peer) != newcomer_disk:
                self._admissions.append(encode_admission(peer, newcomer_disk))

    def _record_match(self, peer: str, response: Response, match_index: int) -> None:
        """Count a member's log towards the commit index, and its response towards the leader's majority."""
        if not response.newcomer_disk:
            self._raft.record_match(peer, match_index)

    def _on_appended(self, peer: str, progress: Progress, response: Appended) -> None:
        assert response.match_index <= self._journal.last_index, "a follower matches only entries that the leader has"
        self._record_match(peer, response, response.match_index)
        had_room = progress.has_room
        progress.on_match(response.match_index)
        if (not had_room and progress.has_room) or progress.retry_transfer(response.sequence):
            self._urgent.add(peer)

    def _on_rejected(self, peer: str, progress: Progress, response: Rejected) -> None:
        self._record_match(peer, response, 0)
        matched = self._raft.match_index(peer)
        next_index = min(max(response.next_index, matched + 1), self._journal.last_index + 1)
        is_new = progress.on_reject(response.sequence, next_index, next_sequence=self.sequence + 1)
        if is_new and response.next_index > matched:  # else the follower lost entries: an immediate repair would loop
            self._urgent.add(peer)

    def _on_snapshot_received(self, peer: str, progress: Progress, response: SnapshotReceived) -> None:
        self._record_match(peer, response, 0)
        transfer = progress.transfer
        if transfer is None or transfer.snapshot.index != response.index:
            return
        self._urgent.add(peer)
        transfer.offset, transfer.is_waiting = response.offset, False
        if response.offset == transfer.total_bytes:
            progress.transfer = None
            self._record_match(peer, response, response.index)
            progress.next_index = response.index + 1
