"""Shows directories of the machine in a container, so that the container's writes do not reach them.

Usually that takes one overlay for each directory. Inside Docker the kernel refuses that overlay for two reasons:

* The directory contains a mount, such as ``/etc/hosts`` or ``/usr/sbin/docker-init``. An overlay would reveal what the
  mount covers. Then each subdirectory gets an overlay, and each file a read-only mount.
* The disk is itself an overlay, which cannot store the changes of another one. Then they are kept in memory.

Rejected: a copy of the directory. ``/usr`` is too large, and ``/etc`` has secrets that do not belong in a run.
"""

from __future__ import annotations

import errno
import os
import re
from pathlib import Path

from ha.world.real import linux
from ha.world.real.mounts import is_read_only, mount_points
from ha.world.real.namespaces import syscalls


class Layers:
    """The overlays of one container. Create it inside the container's mount namespace. Raises OSError."""

    def __init__(self, directory: Path) -> None:
        directory.mkdir()
        if not _can_store_changes(directory):
            syscalls.mount_tmpfs(directory)
        self._work = directory / "work"
        self.changes = directory / "changes"
        """A file that is created here before `mount` replaces the machine's file with the same path."""
        self.writable: list[Path] = []
        """The paths in the container of the mounts that accept writes."""

    def mount(self, source: Path, target: Path) -> None:
        """Show a directory of the machine at `target`."""
        relative = source.relative_to("/")
        try:
            _mount_overlay(source, self.changes / relative, self._work / relative, target)
        except OSError as error:
            if error.errno != errno.EINVAL or not _contains_mount(source):
                raise
            syscalls.bind_mount(self.changes / relative, target)
            for entry in sorted(source.iterdir()):
                self._add_entry(entry, target / entry.name)
        self.writable.append(source)

    def _add_entry(self, source: Path, target: Path) -> None:
        if source.is_symlink():
            if not target.exists():
                target.symlink_to(source.readlink())
        elif source.is_dir() and not target.is_file():
            target.mkdir(exist_ok=True)
            if os.access(source, os.R_OK | os.X_OK):
                self.mount(source, target)
        elif source.is_file() and not target.exists():
            target.touch()
            syscalls.bind_mount(source, target)
            syscalls.make_read_only(target)


def _can_store_changes(directory: Path) -> bool:
    empty = directory / "trial/empty"
    empty.mkdir(parents=True)
    try:
        _mount_overlay(empty, directory / "trial/changes", directory / "trial/work", empty)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
        return False
    return not is_read_only(empty)  # the kernel's fallback if it cannot use the work directory


def _mount_overlay(lower: Path, upper: Path, work: Path, target: Path) -> None:
    for directory in (upper, work):
        directory.mkdir(parents=True, exist_ok=True)
    lowerdir, upperdir, workdir = (re.sub(r"[\\:,]", r"\\\g<0>", str(path)) for path in (lower, upper, work))
    linux.mount("overlay", target, 0, "overlay", f"lowerdir={lowerdir},upperdir={upperdir},workdir={workdir},userxattr")
    for directory in work.iterdir():
        directory.chmod(0o700)  # the kernel creates it without permissions, so it could not be deleted


def _contains_mount(directory: Path) -> bool:
    return any(directory in point.path.parents for point in mount_points())
