"""Packages of the machine's distribution, unpacked without root.

apt uses the machine's sources and checks their signatures. If the machine's lists of packages are missing or out of
date, it downloads new ones to a temporary directory.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from pathlib import Path

from ha.spec.engines import Program
from ha.world.real.installation.source import InstallationError, Progress

_TIMEOUT_S = 900
_CANDIDATE = re.compile(r"^ *Candidate: (?:\d+:)?(\d+(?:\.\d+)*)", re.MULTILINE)
_LIBRARY = re.compile(r"^Inst (?!libc6 )(lib\S+)", re.MULTILINE)
"""A library that an installation would add. The C library must be the one that belongs to the machine's loader."""


class Apt:
    """`work`: a directory for temporary files."""

    title = "apt"

    def __init__(self, work: Path, progress: Progress) -> None:
        self._work = work
        self._progress = progress
        self._options = ["-o", f"Dir::Cache={work}", "-o", "Dir::Cache::pkgcache=packages.bin"]
        self._is_updated = False

    def versions(self, program: Program) -> list[str]:
        if program.system_package is None or shutil.which("apt-get") is None:
            return []
        found = _CANDIDATE.findall(self._apt("apt-cache", "policy", program.system_package))
        if found or self._is_updated:
            return found
        self._update()
        return self.versions(program)

    def unpack(self, program: Program, version: str, directory: Path, destination: Path) -> str:  # noqa: ARG002
        assert program.system_package is not None
        self._progress.step(f"downloading {program.title} {version}")
        try:
            self._download(program.system_package)
        except InstallationError:
            if self._is_updated:
                raise
            self._update()  # mirrors delete a package when a newer one replaces it
            self._download(program.system_package)
        (directory / "bin").mkdir(parents=True)
        for package in self._work.glob("*.deb"):
            self._run("dpkg-deb", "--extract", str(package), str(directory / "files"))
            package.unlink()
        for name in program.files:
            _write_launcher(directory, name)
        return self.versions(program)[0]

    def _download(self, package: str) -> None:
        for old in self._work.glob("*.deb"):
            old.unlink()
        plan = self._apt("apt-get", "install", "--simulate", "--no-install-recommends", package)
        self._apt("apt-get", "download", package, *_LIBRARY.findall(plan))

    def _update(self) -> None:
        self._progress.step("downloading the index of apt")
        lists = self._work / "lists"
        (lists / "partial").mkdir(parents=True, exist_ok=True)
        options = [*self._options, "-o", f"Dir::State::Lists={lists}"]
        done = self._run("apt-get", *options, "update", check=False)
        if not any(lists.glob("*Packages*")):  # its exit code is 0 without a network, and 100 if one source is broken
            raise InstallationError(f"cannot download the index of apt: {_reason(done.stderr)}")
        self._options, self._is_updated = options, True

    def _apt(self, command: str, *arguments: str) -> str:
        return self._run(command, *self._options, *arguments).stdout

    def _run(self, *command: str, check: bool = True) -> subprocess.CompletedProcess[str]:
        try:
            done = subprocess.run(  # noqa: S603  (the names of packages come from our table and from apt)
                command,
                cwd=self._work,
                env=os.environ | {"LC_ALL": "C"},
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=_TIMEOUT_S,
                check=False,
            )
        except (OSError, subprocess.TimeoutExpired) as error:
            raise InstallationError(f"{command[0]} failed: {error}") from error
        if check and done.returncode != 0:
            raise InstallationError(f"{command[0]} failed: {_reason(done.stderr)}")
        return done


def _reason(stderr: str) -> str:
    """Return the first error of apt, or else its first warning."""
    found = re.search(r"^E: (.*)", stderr, re.MULTILINE) or re.search(r"^W: (.*)", stderr, re.MULTILINE)
    return found[1] if found else stderr.strip()


def _write_launcher(directory: Path, name: str) -> None:
    """Write bin/`name`, which replaces itself with the unpacked executable and points it to the unpacked libraries."""
    files = directory / "files"
    executable = next(files.glob(f"usr/*bin/{name}"), None)
    if executable is None:
        raise InstallationError(f"the package of apt has no {name}")
    libraries = sorted({f"$files/{path.parent.relative_to(files)}" for path in files.rglob("lib*.so*")})
    lines = ["#!/bin/sh", 'files="${0%/*}/../files"']
    if libraries:
        lines.append(f'export LD_LIBRARY_PATH="{":".join(libraries)}"')
    lines.append(f'exec "$files/{executable.relative_to(files)}" "$@"\n')
    launcher = directory / "bin" / name
    launcher.write_text("\n".join(lines), encoding="utf-8")
    launcher.chmod(0o755)
