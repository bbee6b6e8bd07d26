"""Keeps the command of a step away from the services and the cluster of the user's machine.

The command gets a mount namespace, and no capability to change it. That guards against accidents, not against attacks.

An empty directory would hide the host's files too, but ``rm -rf /var/lib/etcd/member`` would seem to work. So a hidden
name is a link into a loop, on a read-only file system: every use fails, also for root. Following a link sets its
access time, which shows the use of one of `NODE_PATHS` even if the command ignores the error. These links exist
whether or not the host has the path.

A node with its own files then covers directories such as /var/lib with its own. The entries of the host are mounted
into them, as protected as before. Rejected: overlayfs, which refuses a directory with mounts in a user namespace.
"""

from __future__ import annotations

import os
import re
import stat
import subprocess
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import BinaryIO

import msgspec

from ha.spec.problems import Problem, SpecError
from ha.world.real import linux
from ha.world.real.host_files import (
    MANAGERS,
    NODE_PATHS,
    READ_ONLY,
    find_files,
    find_programs,
    is_of_node,
    personal_places,
)
from ha.world.real.lifeline import die_with_parent
from ha.world.real.namespaces import syscalls
from ha.world.real.namespaces.refusals import NamespacesRefusedError, advise

_FILE_ACCESS = (0, 1, 3)
"""CAP_CHOWN, CAP_DAC_OVERRIDE and CAP_FOWNER: root may work in the directory of another user."""


class Sandbox(msgspec.Struct, frozen=True, kw_only=True):
    """What one command sees of the host."""

    directory: str
    """An empty directory for the sandbox itself."""
    hidden: list[str]
    programs: dict[str, str]
    """The replacement for each program."""
    writable: list[str]
    endangered: list[str]
    """See `find_endangered`."""
    places: dict[str, str] = {}
    """The directory of the node that covers each of these directories."""
    home: str = "/"
    """It is writable too, unless the node covers the root. Then only its cache is."""

    def enter(self) -> bool:
        """Move this process inside, before any thread starts. Raises NamespacesRefusedError and OSError.

        Returns False if the machine refuses that, and has nothing to protect.
        """
        parent, own = os.getppid(), Path(self.directory)
        try:
            syscalls.enter_mount_namespace()
        except OSError as error:
            if self.endangered or self.places:
                raise _refusal(self.endangered or self.places, error.errno) from error
            return False
        finally:
            die_with_parent(parent)  # a change of credentials resets it
        if "/" in self.places:
            _protect([*READ_ONLY, *personal_places(self.home)], [*self.writable, f"{self.home}/.cache"])
        else:
            _protect(READ_ONLY, [*self.writable, self.home])
        syscalls.mount_tmpfs(own)
        (own / "loop").symlink_to("loop")
        os.mknod(own / "socket", stat.S_IFSOCK)  # it can be neither opened nor connected to
        for program, replacement in self.programs.items():
            with _pinned(Path(program)) as place:
                syscalls.bind_mount(Path(replacement), place)
        for path in map(Path, sorted(self.hidden, reverse=True)):  # the content before its directory
            if path.is_dir():
                _hide_directory(path, own / "loop")
            else:
                syscalls.bind_mount(own / "socket", path)
        traps = self._traps()
        for trap in traps.values():
            trap.symlink_to("loop")
            os.utime(trap, (0, 0), follow_symlinks=False)
        for directory in filter(Path.is_dir, {path.parent for path in traps}):
            _add_links(directory, {path.name: trap for path, trap in traps.items() if path.parent == directory})
        with self._mount_points().open("wb", buffering=0) as record:
            for name in filter(os.path.isdir, sorted(self.places, reverse=True)):  # the root is the last
                _cover(Path(name).resolve(), Path(self.places[name]), record)
        return True

    def clean_up(self) -> None:
        """Remove the host's names from the directories of the node. Call it from outside, after the command."""
        record = self._mount_points()
        for name in record.read_bytes().split(b"\0")[:-1] if record.exists() else ():
            path = Path(os.fsdecode(name))
            if path.is_symlink() or not path.is_dir():
                path.unlink(missing_ok=True)
            elif not _names(path):
                path.rmdir()

    def _mount_points(self) -> Path:
        return Path(f"{self.directory}.mounts")

    def used_paths(self) -> list[str]:
        """Return those of `NODE_PATHS` that a process has tried to use since `enter`."""
        return [str(path) for path, trap in self._traps().items() if trap.lstat().st_atime]

    def _traps(self) -> dict[Path, Path]:
        return {Path(path): Path(self.directory, str(number)) for number, path in enumerate(NODE_PATHS)}


def drop_privileges(*, has_own_network: bool) -> None:
    """Keep only what root needs for files, and for the network of its node. No program gains more, not even sudo."""
    wanted = {*_FILE_ACCESS, *((syscalls.CAP_NET_ADMIN, syscalls.CAP_NET_RAW) if has_own_network else ())}
    syscalls.limit_capabilities(wanted & syscalls.own_capabilities() if os.getuid() == 0 else ())
    syscalls.forbid_new_privileges()


def find_endangered(commands: Collection[str]) -> list[str]:
    """Return what commands could reach without a sandbox. The PATH replaces programs, unless their path is given."""
    paths = (*NODE_PATHS, *find_programs((*MANAGERS, "service")))
    return sorted({*find_files(), *(path for path in paths if any(path in command for command in commands))})


def require_sandbox(commands: Collection[str], file: Path | str) -> None:
    """Raise SpecError if these commands need a sandbox, and the machine refuses it."""
    if commands and (endangered := find_endangered(commands)):
        probe = [sys.executable, "-P", "-m", __name__]
        if code := subprocess.run(probe, stdin=subprocess.DEVNULL, check=False).returncode:  # noqa: S603  (fixed)
            raise SpecError([Problem(file=str(file), field="steps", message=str(_refusal(endangered, code)))])


def _refusal(endangered: Iterable[str], code: int | None) -> NamespacesRefusedError:
    paths = ", ".join(endangered)
    return NamespacesRefusedError(f"create the namespace that hides its {paths} from `run` steps", advise(code))


def _protect(directories: Iterable[str], writable: Iterable[str]) -> None:
    """Make directories read-only, with all mounts below, except for the `writable` ones in there."""
    roots = {Path(one).resolve() for one in directories}
    kept = {path for one in writable if _is_below(path := Path(one).resolve(), roots)}
    for path in filter(os.path.isdir, sorted(roots | kept)):
        syscalls.bind_mount(path, path)
    for line in Path("/proc/self/mountinfo").read_bytes().splitlines():
        path = Path(os.fsdecode(re.sub(rb"\\([0-7]{3})", lambda code: bytes([int(code[1], 8)]), line.split()[4])))
        if _is_below(path, roots) and not _is_below(path, kept) and _is_mount(path, int(line.split()[0])):
            syscalls.make_read_only(path)


def _is_below(path: Path, directories: Iterable[Path]) -> bool:
    return any(map(path.is_relative_to, directories))


def _is_mount(path: Path, mount_id: int) -> bool:
    """Report whether a path leads to this mount. Another one may cover it, or the user may lack access."""
    try:
        with _pinned(path) as place:
            place.stat()
            return f"mnt_id:\t{mount_id}\n" in Path("/proc/self/fdinfo", place.name).read_text(encoding="ascii")
    except OSError:
        return False


def _hide_directory(directory: Path, loop: Path) -> None:
    """Files become dead sockets, not links: kubectl fails if it cannot stat ``~/.kube/config``, even unused."""
    entries = {directory / name for name in _names(directory)}
    directories = set(filter(os.path.isdir, entries))
    syscalls.mount_tmpfs(directory)
    for entry in directories:
        entry.symlink_to(loop)
    for entry in entries - directories:
        os.mknod(entry, stat.S_IFSOCK)
    syscalls.make_read_only(directory)


def _add_links(directory: Path, links: Mapping[str, Path]) -> None:
    """Replace a directory by a read-only one with the same entries, and with these links."""
    with _pinned(directory.resolve()) as original:
        names = _names(directory) - links.keys()
        syscalls.mount_tmpfs(directory)
        directory.chmod(0o755)
        for name in names:
            with suppress(FileNotFoundError):  # the host has removed it meanwhile
                _show(original / name, directory / name)
    for name, target in links.items():
        (directory / name).symlink_to(target)
    syscalls.make_read_only(directory)


def _cover(directory: Path, own: Path, record: BinaryIO) -> None:
    """Replace a directory by `own`, and show its entries in there. `record` receives the paths that this creates."""
    is_root = directory == directory.parent
    top = directory / ".." if is_root else directory  # only ".." leads into a mount on the root
    with _pinned(directory) as original:
        names = [name for name in _names(directory) - _names(own) if not is_of_node(directory / name)]
        record.write(b"".join(bytes(own / name) + b"\0" for name in names))
        syscalls.bind_mount(own, directory)
        for name in names:
            with suppress(FileNotFoundError, PermissionError):  # the host has removed it, or it is another user's
                _show(original / name, top / name)
    if is_root:
        os.chroot(top)


def _show(source: Path, place: Path) -> None:
    if source.is_symlink():
        place.symlink_to(source.readlink())
        return
    if source.is_dir():
        place.mkdir()
    else:
        place.touch()
    syscalls.bind_mount(source, place)


def _names(directory: Path) -> set[str]:
    try:
        return {entry.name for entry in directory.iterdir()}
    except PermissionError:
        return set()


@contextmanager
def _pinned(path: Path) -> Iterator[Path]:
    """Yield a path to this very file, even if it is a link or a later mount covers it."""
    with linux.closing_fd(os.open(path, os.O_PATH | os.O_NOFOLLOW)) as descriptor:
        yield Path("/proc/self/fd", str(descriptor))


if __name__ == "__main__":
    try:
        syscalls.enter_mount_namespace()
    except OSError as refused:
        sys.exit(refused.errno)
