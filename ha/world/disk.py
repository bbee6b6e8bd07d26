"""The durable storage of a process, as both worlds provide it."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Protocol


class File(Protocol):
    """An append-only file that can be truncated. Appended data survives a crash only after `sync` has returned.

    After a crash the file holds a prefix of the unsynced data, perhaps with a torn last write, perhaps followed by
    zeros. The reader must be able to detect the end of the valid data.
    """

    @property
    def size_bytes(self) -> int:
        """Length of the content, including unsynced data."""
        ...

    def read(self) -> bytes:
        """The whole content, including unsynced data."""
        ...

    def append(self, data: bytes) -> None:
        """Queue data at the end. The next `sync` makes it durable."""
        ...

    def truncate(self, size_bytes: int) -> None:
        """Cut the file. The next `sync` makes that durable."""
        ...

    def flush(self) -> None:
        """Write queued data to the operating system, where it survives this process but not a power failure.

        Raises OSError (EIO, ENOSPC).
        """
        ...

    async def sync(self) -> None:
        """Make all appended data durable. Raises OSError (EIO, ENOSPC); the unsynced data is then undefined."""
        ...

    def close(self) -> None:
        """Close without syncing."""
        ...


class Disk(Protocol):
    """The durable storage of one process on its node. Paths are relative and use ``/``."""

    def open(self, path: str) -> File:
        """Open a file for appending. A missing file is created, with its directories."""
        ...

    def read(self, path: str) -> bytes:
        """Raises FileNotFoundError."""
        ...

    async def replace(self, path: str, data: bytes) -> None:
        """Replace a whole file, atomically and durably. A crash leaves either the old or the new content."""
        ...

    def set_mode(self, path: str, mode: int) -> None:
        """Set the permissions that the commands of a container see. Raises OSError."""
        ...

    async def prepare(self, path: str, make: Callable[[], Iterable[bytes]]) -> File:
        """Write a new version of a file in the background, durably, under a hidden name.

        `make` returns the content in chunks. Neither `make` nor the writing blocks the event loop. More data may be
        appended to the returned file before `publish`. Raises OSError.
        """
        ...

    async def publish(self, path: str, file: File) -> None:
        """Sync a prepared file and move it to `path`, atomically and durably. The file stays open. Raises OSError."""
        ...

    def remove(self, path: str) -> None:
        """Remove a file, or a directory with everything in it. Does nothing when it does not exist."""
        ...

    def list(self, directory: str = "") -> list[str]:
        """Names in a directory, sorted. Empty when the directory does not exist."""
        ...
