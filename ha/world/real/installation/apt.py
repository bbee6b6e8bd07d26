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

from ha.spec.kubernetes.engines import Program
from ha.world.real.installation.source import InstallationError, Progress

_TIMEOUT_S = 900
_CANDIDATE = re.compile(r"^ *Candidate: (?:\d+:)?(\d+(?:\.\d+)*)", re.MULTILINE)
_LIBRARY = re.compile(r"^Inst (?!libc6 )(lib\S+)", re.MULTILINE)
"""A library that an installation would add. The C library must be the one that belongs to the machine's loader."""
_NEWER_SUITE = "trixie"
_DEBIAN_KEYS = "/usr/share/keyrings/debian-archive-keyring.gpg"
_ONE_SOURCE = (
    *(f"Dir::Etc::{name}={os.devnull}" for name in ("SourceParts", "Preferences", "PreferencesParts")),
    "APT::Default-Release=",
    "Acquire::Languages=none",
)
"""Options that keep the machine's other sources and its pins out of the choice."""


class Apt:
    """`work`: a directory for temporary files."""

    title = "apt"

    def __init__(self, work: Path, progress: Progress) -> None:
        self._work = work
        self._progress = progress
        self._options = ["-o", f"Dir::Cache={work}", "-o", "Dir::Cache::pkgcache=packages.bin"]
        self._is_updated = False

    def versions(self, program: Program, wanted: str | None) -> list[str]:
        if program.system_package is None or shutil.which("apt-get") is None:
            return []
        found = _CANDIDATE.findall(self._apt("apt-cache", "policy", program.system_package))
        if found or self._is_updated:
            return found
        self._update()
        return self.versions(program, wanted)

    def unpack(self, program: Program, version: str, directory: Path, destination: Path) -> str:  # noqa: ARG002
        self._progress.step(f"downloading {program.title} {version}")
        try:
            self._download(program)
        except InstallationError:
            if self._is_updated:
                raise
            self._update()  # mirrors delete a package when a newer one replaces it
            self._download(program)
        (directory / "bin").mkdir(parents=True)
        for package in self._work.glob("*.deb"):
            self._run("dpkg-deb", "--extract", str(package), str(directory / "files"))
            package.unlink()
        for name in (*program.files, *program.tools):
            for executable in directory.glob(f"files/usr/*bin/{name}"):  # etcd 3.4 has no etcdutl
                _write_launcher(directory, executable)
        return self.versions(program, None)[0]

    def debian_mirror(self) -> str | None:
        """Return the URL from which this machine gets Debian. None: it has another distribution."""
        return next(
            iter(self._apt("apt-get", "indextargets", "--format", "$(REPO_URI)", "Label: Debian").split()), None
        )

    def _download(self, program: Program) -> None:
        for old in self._work.glob("*.deb"):
            old.unlink()
        packages = [one for one in (program.system_package, program.tools_package) if one]
        if program.makers is None:  # the others are written in Go, and need only the C library
            packages += _LIBRARY.findall(
                self._apt("apt-get", "install", "--simulate", "--no-install-recommends", *packages)
            )
        self._apt("apt-get", "download", *packages)

    def _update(self) -> None:
        self._progress.step(f"downloading the index of {self.title}")
        lists = self._work / "lists"
        (lists / "partial").mkdir(parents=True, exist_ok=True)
        options = [*self._options, "-o", f"Dir::State::Lists={lists}"]
        done = self._run("apt-get", *options, "update", check=False)
        if not any(lists.glob("*Packages*")):  # its exit code is 0 without a network, and 100 if one source is broken
            raise InstallationError(f"cannot download the index of {self.title}: {_reason(done.stderr)}")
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


class NewerDebian(Apt):
    """The etcd of Debian 13, from the mirror of an older Debian, on which it runs too. Debian 12 has only etcd 3.4."""

    title = "Debian 13"

    def __init__(self, own: Apt, work: Path, progress: Progress) -> None:
        super().__init__(work / _NEWER_SUITE, progress)
        self._own = own

    def versions(self, program: Program, wanted: str | None) -> list[str]:
        if program.recommended is None or shutil.which("apt-get") is None:
            return []
        if not self._is_updated:
            if (mirror := self._own.debian_mirror()) is None:
                return []
            self._work.mkdir(exist_ok=True)
            sources = self._work / "sources.list"
            sources.write_text(f"deb [signed-by={_DEBIAN_KEYS}] {mirror} {_NEWER_SUITE} main\n", encoding="utf-8")
            self._options += [word for one in (f"Dir::Etc::SourceList={sources}", *_ONE_SOURCE) for word in ("-o", one)]
            self._update()
        return super().versions(program, wanted)


def _reason(stderr: str) -> str:
    """Return the first error of apt, or else its first warning."""
    found = re.search(r"^E: (.*)", stderr, re.MULTILINE) or re.search(r"^W: (.*)", stderr, re.MULTILINE)
    return found[1] if found else stderr.strip()


def _write_launcher(directory: Path, executable: Path) -> None:
    """Put an unpacked executable into bin: itself, or a script that points it to the unpacked libraries."""
    files, launcher = directory / "files", directory / "bin" / executable.name
    libraries = sorted({f"$files/{path.parent.relative_to(files)}" for path in files.rglob("lib*.so*")})
    if not libraries:
        executable.rename(launcher)
        return
    lines = [
        "#!/bin/sh",
        'files="${0%/*}/../files"',
        f'export LD_LIBRARY_PATH="{":".join(libraries)}"',
        f'exec "$files/{executable.relative_to(files)}" "$@"\n',
    ]
    launcher.write_text("\n".join(lines), encoding="utf-8")
    launcher.chmod(0o755)
