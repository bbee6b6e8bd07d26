"""PySyncObj's files on ``host.disk``: written and passed to the operating system, but never synced.

PySyncObj's own journal, term file and serializer run unmodified, on the files in this module. A path is a `FilePath`,
which refers to its member's files, so PySyncObj's code passes that reference on.

* The journal is a memory map that PySyncObj writes in place. Its records only grow at the end or are cut there, and its
  header only stores where they end. So we represent it as an append-only file, whose length replaces the header.
* PySyncObj replaces the term file and the dump by renaming a temporary file, unsynced. Our files can only be appended
  to and truncated. So each name has two slots, written in turn and numbered, and its content is the newest complete
  one.

A killed process loses nothing. A power failure loses everything that the disk had not written on its own initiative.
Our disk is kinder to PySyncObj than a real one. A journal is read up to its last complete record, and if the newer term
file is torn, the older one is used. A real memory map or rename could leave a file of zeros, and PySyncObj cannot start
from that.
"""

from __future__ import annotations

import struct
from io import BytesIO
from typing import IO, Self

from pysyncobj import journal

from ha.world import Disk, File

_LENGTH = struct.Struct("<I")
_SLOT = struct.Struct("<QQ")
_NUMBER = struct.Struct("<Q")
_SMALLEST_RECORD_BYTES = 16


class BusError(Exception):
    """SIGBUS: the disk has no room for a page of the memory map. It kills the process."""


class FilePath(str):
    """A path on a member's disk. Appending to it gives another path on that disk."""

    __slots__ = ("files",)
    files: Files

    def __new__(cls, files: Files, path: str) -> Self:
        self = super().__new__(cls, path)
        self.files = files
        return self

    def __add__(self, suffix: str) -> FilePath:
        return FilePath(self.files, str(self) + suffix)


class Files:
    """One member's files, with the operations that PySyncObj uses."""

    def __init__(self, disk: Disk) -> None:
        self.disk = disk
        self._slots: dict[str, _Slots] = {}
        self._temporary: dict[str, bytes] = {}

    def path(self, path: str) -> FilePath:
        return FilePath(self, path)

    def exists(self, path: str) -> bool:
        return self._slots_of(path).read() is not None

    def open(self, path: str, mode: str) -> IO[bytes]:
        """Open a file for reading, or a temporary one for writing. Raises FileNotFoundError."""
        if mode == "wb":
            return _Temporary(self._temporary, path)
        assert mode == "rb", f"PySyncObj opens {path} as {mode}"
        data = self._slots_of(path).read()
        if data is None:
            raise FileNotFoundError(path)
        return BytesIO(data)

    def rename(self, temporary: str, path: str) -> None:
        """Rename a temporary file. Raises FileNotFoundError, or OSError if the disk is full."""
        if temporary not in self._temporary:
            raise FileNotFoundError(temporary)
        self._slots_of(path).write(self._temporary.pop(temporary))

    def _slots_of(self, path: str) -> _Slots:
        if path not in self._slots:
            self._slots[path] = _Slots(self.disk, path)
        return self._slots[path]

    def close(self) -> None:
        """Close without syncing."""
        for slots in self._slots.values():
            slots.close()


class _Temporary(BytesIO):
    def __init__(self, temporary: dict[str, bytes], path: str) -> None:
        super().__init__()
        self._temporary, self._path = temporary, path

    def close(self) -> None:
        if not self.closed:
            self._temporary[str(self._path)] = self.getvalue()
        super().close()


class _Slots:
    """The content of one name: the newer complete one of two files.

    Their format: number, length, content, number again.
    """

    def __init__(self, disk: Disk, path: str) -> None:
        self._files = [disk.open(f"{path}.{slot}") for slot in range(2)]
        found = [_read_slot(file) for file in self._files]
        self._number, self._content = max(found, key=lambda slot: slot[0])

    def read(self) -> bytes | None:
        return self._content

    def write(self, data: bytes) -> None:
        self._number += 1
        file = self._files[self._number % 2]
        file.truncate(0)
        file.append(_SLOT.pack(self._number, len(data)) + data + _NUMBER.pack(self._number))
        file.flush()
        self._content = data

    def close(self) -> None:
        for file in self._files:
            file.close()


def _read_slot(file: File) -> tuple[int, bytes | None]:
    raw = file.read()
    if len(raw) < _SLOT.size:
        return 0, None
    number, length = _SLOT.unpack_from(raw)
    end = _SLOT.size + length
    if raw[end : end + _NUMBER.size] != _NUMBER.pack(number) or number == 0:
        return 0, None
    return number, raw[_SLOT.size : end]


class JournalFile:
    """Replaces the memory map of `pysyncobj.journal.FileJournal`."""

    def __init__(self, path: FilePath) -> None:
        self._file = path.files.disk.open(str(path))  # faults record the name, so it must be a plain str
        content = self._file.read()
        self._content = bytearray(content[: _end_of_records(content)])
        if len(content) > len(self._content):
            self._file.truncate(len(self._content))

    def read(self, offset: int, size: int) -> bytes:
        """Return bytes at an offset of the memory map."""
        if offset == journal.LAST_RECORD_OFFSET_OFFSET:
            return _LENGTH.pack(journal.FIRST_RECORD_OFFSET + len(self._content))
        start = offset - journal.FIRST_RECORD_OFFSET
        assert start >= 0, f"PySyncObj reads its header at {offset}"
        return bytes(self._content[start : start + size])

    def write(self, offset: int, data: bytes) -> None:
        """Write a record at the end, or the header's end of records. Raises BusError if the disk is full."""
        if offset == journal.LAST_RECORD_OFFSET_OFFSET:
            end = _LENGTH.unpack(data)[0] - journal.FIRST_RECORD_OFFSET
            if end == len(self._content):
                return
            del self._content[end:]
            self._file.truncate(end)
        else:
            assert offset == journal.FIRST_RECORD_OFFSET + len(self._content), f"PySyncObj writes at {offset}"
            self._content += data
            self._file.append(data)
        try:
            self._file.flush()
        except OSError as error:
            raise BusError("no space for the journal") from error

    def flush(self) -> None:
        """Never called: this is the bug that this engine demonstrates."""
        raise AssertionError("PySyncObj synced its journal")

    def _destroy(self) -> None:
        self._file.close()


def _end_of_records(content: bytes) -> int:
    """Return where the last complete record ends. Each record is enclosed by its size."""
    end = 0
    while end + 2 * _LENGTH.size + _SMALLEST_RECORD_BYTES <= len(content):
        (size,) = _LENGTH.unpack_from(content, end)
        following = end + _LENGTH.size + size
        trailer = content[following : following + _LENGTH.size]
        if size < _SMALLEST_RECORD_BYTES or trailer != _LENGTH.pack(size):
            return end
        end = following + _LENGTH.size
    return end
