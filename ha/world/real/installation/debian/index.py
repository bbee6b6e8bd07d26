"""The packages of one release of Debian, and their dependencies.

A stable release is consistent in itself, and a bundle starts empty. So, as in debootstrap, dependencies are followed by
name, without a solver for versions and conflicts.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import NamedTuple

from ha.world.real.installation.source import InstallationError, UnavailableError

_ADMINISTRATION = {"adduser", "debconf", "dpkg", "init-system-helpers", "logrotate", "passwd", "systemd", "ucf"}
"""Dependencies of installation scripts and services, neither of which runs."""


class RemoteFile(NamedTuple):
    path: str
    size_bytes: int
    sha256: str


class Entry(NamedTuple):
    name: str
    version: str
    """Without its epoch."""
    file: RemoteFile
    dependencies: list[list[str]]
    """Each is a list of alternatives."""


def field(paragraph: str, name: str) -> str:
    """Return the value of a field in Debian's control format. Empty: it is missing."""
    match = re.search(rf"\n{name}:(.*(?:\n[ \t].*)*)", f"\n{paragraph}")
    return match[1].strip() if match else ""


def _relations(paragraph: str, name: str) -> list[list[str]]:
    """Return [["a", "b"], ["c"]] for ``a (>= 1) | b, c:any``."""
    relations = (re.findall(r"(?:^|\|)\s*([\w.+-]+)", text) for text in field(paragraph, name).split(","))
    return [alternatives for alternatives in relations if alternatives]


class Index:
    def __init__(self, text: str) -> None:
        self._paragraphs = {field(paragraph, "Package"): paragraph for paragraph in text.split("\n\n")}
        self._providers: dict[str, list[str]] = {}
        for name, paragraph in self._paragraphs.items():
            for virtual_name, *_ in _relations(paragraph, "Provides"):
                self._providers.setdefault(virtual_name, []).append(name)

    def version(self, name: str) -> str:
        """Return the version of a package, without its epoch. Empty: there is no such package."""
        return field(self._paragraphs.get(name, ""), "Version").split(":", 1)[-1]

    def closure(self, names: Sequence[str]) -> list[Entry]:
        """Return packages with all their dependencies. Raises InstallationError."""
        chosen = {name: self._entry(name) for name in names}
        entries = list(chosen.values())
        for entry in entries:
            for alternatives in entry.dependencies:
                candidates = [name for alternative in alternatives for name in self._candidates(alternative)]
                if not _ADMINISTRATION.isdisjoint(alternatives) or any(name in names for name in candidates):
                    continue
                if not candidates:
                    raise UnavailableError(f"{entry.name} needs {' or '.join(alternatives)}, which the mirror lacks")
                # A later alternative may hold only in another version, as in `python3-x | python3 (>= 3.13)`.
                preferred = next(filter(None, map(self._candidates, alternatives)))
                if chosen.keys().isdisjoint(preferred):
                    chosen[preferred[0]] = self._entry(preferred[0])
                    entries.append(chosen[preferred[0]])
        return entries

    def _candidates(self, name: str) -> list[str]:
        providers = self._providers.get(name, [])
        return [name, *providers] if name in self._paragraphs else providers

    def _entry(self, name: str) -> Entry:
        if (paragraph := self._paragraphs.get(name)) is None:
            raise UnavailableError(f"the mirror lacks {name}")
        size, sha256 = field(paragraph, "Size"), field(paragraph, "SHA256")
        if not size.isdecimal() or not re.fullmatch(r"[0-9a-f]{64}", sha256):
            raise InstallationError(f"the index has no size or no SHA-256 of {name}")
        file = RemoteFile(field(paragraph, "Filename"), int(size), sha256)
        dependencies = _relations(paragraph, "Pre-Depends") + _relations(paragraph, "Depends")
        return Entry(name, self.version(name), file, dependencies)
