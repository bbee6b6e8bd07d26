"""What a member has applied from the log: the state machine, the admitted disks, the configuration, a digest.

The *digest* is a running checksum over every applied entry (index, term, command) since the first one. Snapshots
contain it. Members that applied the same entries have the same digest at the same index, and a restarted member
computes it again from its own journal. So digests show from outside whether two members applied different entries, or
whether committed entries changed on one of them, even long after a snapshot replaced the entries.
"""

from __future__ import annotations

import struct
import zlib
from collections import deque
from collections.abc import Iterator
from itertools import chain
from typing import Protocol

import msgspec

from ha.model.raft.adapter import REGULAR
from ha.model.raft.admission import decode_admission
from ha.model.raft.configuration import CONFIGURATION, Configuration, decode_configuration
from ha.model.raft.interface import StateMachine

DIGEST_INTERVAL = 64
"""Every member remembers the digests at multiples of this index."""
MAX_DIGESTS = 256
LARGE_STATE_BYTES = 16 << 20
_PLACE = struct.Struct("<QQ")


class Machine(StateMachine, Protocol):
    """The state machine, as the core calls it. `ha.model.raft.sessions` wraps the caller's state machine in one."""

    def admit(self, member: str) -> None:
        """Handle that the log admitted a member with a new disk."""
        ...


class _Header(msgspec.Struct, frozen=True, array_like=True):
    """The first part of a snapshot; the others are the machine's."""

    digest: int
    disks: list[tuple[str, int]]
    configuration: Configuration | None = None


class ReplicatedState:
    """Applies entries in order."""

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.disks: dict[str, int] = {}
        """The disk of each member that the log admitted."""
        self.configuration: Configuration | None = None
        """The last one in the log. None: there was none."""
        self.digest = 0
        self.digests: deque[tuple[int, int]] = deque(maxlen=MAX_DIGESTS)
        """Recent indexes, each with the digest at that index."""
        self._snapshot_bytes = 0

    @property
    def has_shrunk(self) -> bool:
        """Whether the last snapshot, which stays in memory, is large and over four times the size of the state."""
        return self._snapshot_bytes > LARGE_STATE_BYTES and self._snapshot_bytes > 4 * self._machine.size_bytes

    def apply(self, index: int, term: int, command: bytes) -> None:
        """Apply the next entry. The no-op of a new term only changes the digest."""
        self.digest = zlib.crc32(command, zlib.crc32(_PLACE.pack(index, term), self.digest))
        if index % DIGEST_INTERVAL == 0:
            self.digests.append((index, self.digest))
        if command[:1] == REGULAR:
            self._machine.apply(index, command[1:])
        elif command[:1] == CONFIGURATION:
            self.configuration = decode_configuration(command)
        elif (admitted := decode_admission(command)) and self.disks.get(admitted.member) != admitted.disk:
            self.disks[admitted.member] = admitted.disk
            self._machine.admit(admitted.member)

    def snapshot(self) -> Iterator[bytes]:
        """Return the whole state in parts. Equal states give equal bytes."""
        header = _Header(self.digest, sorted(self.disks.items()), self.configuration)
        self._snapshot_bytes = self._machine.size_bytes
        return chain([_encode(header)], self._machine.snapshot())

    def restore(self, parts: Iterator[bytes]) -> None:
        """Replace the whole state."""
        header = _decode(next(parts))
        self.digest, self.disks, self.configuration = header.digest, dict(header.disks), header.configuration
        self._machine.restore(parts)
        self._snapshot_bytes = self._machine.size_bytes


def configuration_in(parts: Iterator[bytes]) -> Configuration | None:
    """Return the configuration of a snapshot."""
    return _decode(next(parts)).configuration


_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Header).decode
