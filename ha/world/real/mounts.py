"""Reads the mounts of this process, and makes them read-only."""

from __future__ import annotations

import os
import re
import stat
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import NamedTuple

from ha.world.real import linux
from ha.world.real.namespaces import syscalls


class MountPoint(NamedTuple):
    id: int
    path: Path
    file_system: str


def mount_points() -> list[MountPoint]:
    """Return all mounts, also those that a later one covers."""
    points = []
    for line in Path("/proc/self/mountinfo").read_bytes().splitlines():
        fields = line.split()
        path = re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), fields[4])
        file_system = fields[fields.index(b"-") + 1]
        points.append(MountPoint(int(fields[0]), Path(os.fsdecode(path)), os.fsdecode(file_system)))
    return points


def mount_of(path: Path) -> MountPoint | None:
    """Return the mount that holds a file. None: the file cannot be reached, or the mount is outside a chroot."""
    mount_id = _mount_id(Path(os.path.realpath(path)))
    return next((point for point in mount_points() if point.id == mount_id), None)


def is_read_only(path: Path) -> bool:
    return bool(os.statvfs(path).f_flag & os.ST_RDONLY)


def noexec_mount(path: Path | str) -> Path | None:
    """Return the mount point of an existing file or folder, if no program can run from there."""
    if not os.access(path, os.F_OK) or not os.statvfs(path).f_flag & os.ST_NOEXEC:
        return None
    point = mount_of(Path(path))
    return point.path if point else Path("/")


def describe_noexec(program: Path | str) -> str | None:
    """Return the problem and the remedy, if only its mount keeps a file from running."""
    file = Path(program)
    if (mount := noexec_mount(file)) is None or not file.is_file() or not file.stat().st_mode & stat.S_IXUSR:
        return None
    return f"{file} cannot run, because {mount} is mounted noexec: use a folder on another file system"


def make_trees_read_only(roots: Collection[Path], kept: Collection[Path] = ()) -> None:
    """Make all mounts at and below `roots` read-only, except those at and below `kept`."""
    for point in mount_points():
        if is_below(point.path, roots) and not is_below(point.path, kept) and _mount_id(point.path) == point.id:
            syscalls.make_read_only(point.path)


def is_below(path: Path, directories: Iterable[Path]) -> bool:
    """Report whether a path is one of the directories, or lies in one."""
    return any(path.parts[: len(directory.parts)] == directory.parts for directory in directories)


@contextmanager
def pinned(path: Path) -> Iterator[Path]:
    """Yield a path to this very file, even if it is a link or a later mount covers it."""
    with linux.closing_fd(os.open(path, os.O_PATH | os.O_NOFOLLOW)) as descriptor:
        yield Path("/proc/self/fd", str(descriptor))


def _mount_id(path: Path) -> int | None:
    """Return None if the path is gone, or the user lacks access."""
    try:
        with pinned(path) as place:
            place.stat()
            details = Path("/proc/self/fdinfo", place.name).read_text(encoding="ascii")
    except OSError:
        return None
    return int(details.partition("mnt_id:")[2].split()[0])
