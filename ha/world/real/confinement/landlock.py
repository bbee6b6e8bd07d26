"""Refuses writes outside a list of paths, without any namespace (landlock(7)). It does not cover modes and owners."""

from __future__ import annotations

import ctypes
import os
import struct
from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from ha.world.real import linux
from ha.world.real.namespaces import syscalls

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
_GET_VERSION = _PATH_BENEATH = 1
_WRITE_FILE, _TRUNCATE = 1 << 1, 1 << 14
_CHANGE_DIRECTORY = sum(1 << bit for bit in range(4, 14))
"""Remove, create and move entries of each type."""
_VERSION_WITH_MOVES, _VERSION_WITH_TRUNCATE = 2, 3


def is_available() -> bool:
    """The first version does not count, because it refuses every move between directories."""
    return _version() >= _VERSION_WITH_MOVES


def _version() -> int:
    try:
        return linux.system_call(_CREATE_RULESET, 0, 0, _GET_VERSION)
    except OSError:
        return 0


def restrict_writes(writable: Iterable[Path], protected: Collection[Path]) -> None:
    """Restrict this thread and its later children. Raises OSError."""
    file_rights = _WRITE_FILE | (_TRUNCATE if _version() >= _VERSION_WITH_TRUNCATE else 0)
    all_rights = ctypes.c_uint64(file_rights | _CHANGE_DIRECTORY)
    created = linux.system_call(_CREATE_RULESET, ctypes.addressof(all_rights), ctypes.sizeof(all_rights), 0)
    with linux.closing_fd(created) as ruleset:
        for path in _around(writable, protected):
            with suppress(FileNotFoundError), linux.closing_fd(os.open(path, os.O_PATH)) as descriptor:
                rights = all_rights.value if path.is_dir() else file_rights
                rule = ctypes.create_string_buffer(struct.pack("=Qi", rights, descriptor))
                linux.system_call(_ADD_RULE, ruleset, _PATH_BENEATH, ctypes.addressof(rule), 0)
        syscalls.forbid_new_privileges()
        linux.system_call(_RESTRICT_SELF, ruleset, 0)


def _around(paths: Iterable[Path], protected: Collection[Path]) -> Iterator[Path]:
    """A rule has no exceptions. So a directory that holds a protected one is replaced by its other entries."""
    for path in paths:
        if path in protected or path.is_symlink():
            continue
        if not any(path in directory.parents for directory in protected):
            yield path
        elif os.access(path, os.R_OK):
            yield from _around(path.iterdir(), protected)
