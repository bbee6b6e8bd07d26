"""Unpacks a Debian package: an ar archive with the files in a tar archive.

The filters of `tarfile` do not serve here, because Python has them only since 3.11.4.
"""

from __future__ import annotations

import os
import shutil
import tarfile
from collections.abc import Iterable
from pathlib import Path
from typing import BinaryIO

from ha.world.real.installation.source import InstallationError

_AR_MAGIC = b"!<arch>\n"
_AR_HEADER_BYTES = 60
_LOADED = (".jar", ".so")


def extract(name: str, archive: Path, tree: Path, folder: str) -> list[str]:
    """Unpack a package into a folder of `tree`, without devices and set-id bits. Return its paths in `tree`."""
    try:
        root = _resolve_inside(tree.resolve(), folder)
        root.mkdir(parents=True, exist_ok=True)
        with archive.open("rb") as file:
            _seek_data(file)
            with tarfile.open(fileobj=file, mode="r|*") as members:
                for member in members:
                    _extract_member(members, member, root)
                return [f"{folder}/{path}" for path in members.getnames()]
    except (tarfile.TarError, ValueError, OSError) as error:
        raise InstallationError(f"cannot unpack {name}: {error}") from error


def programs_among(files: Iterable[str], tree: Path) -> list[str]:
    """Return the files that a process can run or load."""
    regular_files = [tree / file for file in files if not (tree / file).is_symlink() and (tree / file).is_file()]
    return [str(path.relative_to(tree)) for path in regular_files if path.suffix in _LOADED or os.access(path, os.X_OK)]


def _seek_data(file: BinaryIO) -> None:
    if file.read(len(_AR_MAGIC)) == _AR_MAGIC:
        while (size := (header := file.read(_AR_HEADER_BYTES))[48:58].strip()).isdigit():
            if header.startswith(b"data.tar"):
                return
            file.seek(int(size) + int(size) % 2, os.SEEK_CUR)
    raise ValueError("it is no Debian package")


def _extract_member(members: tarfile.TarFile, member: tarfile.TarInfo, tree: Path) -> None:
    if member.isdir():
        _resolve_inside(tree, member.name).mkdir(parents=True, exist_ok=True)
        return
    name = Path(member.name)
    path = _resolve_inside(tree, name.parent) / name.name
    path.parent.mkdir(parents=True, exist_ok=True)
    if member.issym() and path.is_dir():
        return  # dpkg does not replace a directory with a link either
    path.unlink(missing_ok=True)  # never write through a link
    if member.issym():
        path.symlink_to(member.linkname)
    elif member.islnk():
        shutil.copy(_resolve_inside(tree, member.linkname), path)  # each name is relocated separately
    elif content := members.extractfile(member):
        with path.open("wb") as file:
            shutil.copyfileobj(content, file)
        path.chmod(0o755 if member.mode & 0o100 else 0o644)


def _resolve_inside(tree: Path, name: Path | str) -> Path:
    path = Path(os.path.realpath(tree / name))
    if Path(name).is_absolute() or not path.is_relative_to(tree):
        raise ValueError(f"the path {str(name)!r} leads outside of its folder")
    return path
