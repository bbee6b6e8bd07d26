"""Installs a program in the cache, completely or not at all.

A program is unpacked in a staging directory and run once. Then one rename puts it where lookups search. A lock admits
one installer at a time, so each one can delete the staging directory of a predecessor that was killed.
"""

from __future__ import annotations

import fcntl
import re
import shutil
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path

import msgspec

from ha.spec.engines import PROGRAMS
from ha.spec.problems import NOTES
from ha.world.real.external_programs import (
    ExternalProgram,
    ExternalProgramError,
    cache_directory,
    cached_programs,
    find_program,
    matches,
    version_numbers,
)
from ha.world.real.installation.apt import Apt
from ha.world.real.installation.conda import Conda
from ha.world.real.installation.source import InstallationError, Progress, Source, UnavailableError

_RELEASE = re.compile(r"[0-9]+(\.[0-9]+)*")


class Installed(msgspec.Struct, frozen=True):
    name: str
    version: str
    path: str
    source: str | None
    """None: it was already there."""


def install(requests: Sequence[tuple[str, str | None]], channel: str, progress: Progress) -> Iterator[Installed]:
    """Install programs, given by name and version, unless the cache has them. Raises InstallationError.

    Kubernetes brings etcd and HAProxy with it, unless the machine has them. Few topologies need keepalived.
    """
    names = [name for name, _ in requests]
    implied = [(name, None) for name in ("etcd", "haproxy") if "kubernetes" in names and name not in names]
    with _staging(progress) as work:
        sources = (Conda(channel, work, progress), Apt(work, progress))
        for name, version in [*requests, *implied]:
            if present := _find_present(name, version, anywhere=name not in names):
                yield Installed(name, present.version, present.path, None)
            else:
                yield _install_newest(name, version, sources, work)


@contextmanager
def _staging(progress: Progress) -> Iterator[Path]:
    """Lock the cache, and yield an empty directory on its file system."""
    staging = cache_directory() / ".staging"
    staging.parent.mkdir(parents=True, exist_ok=True)
    with (staging.parent / ".lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            progress.step("waiting for another ha install")
            fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(staging, ignore_errors=True)  # a child of a killed installer may still write there
        staging.mkdir(exist_ok=True)
        try:
            yield Path(tempfile.mkdtemp(dir=staging))
        finally:
            shutil.rmtree(staging, ignore_errors=True)


def _find_present(name: str, version: str | None, *, anywhere: bool) -> ExternalProgram | None:
    for path in [None] if anywhere else cached_programs(name, version).values():
        with suppress(ExternalProgramError):  # missing or damaged: install it
            return find_program(name, path)
    return None


def _install_newest(name: str, wanted: str | None, sources: Sequence[Source], work: Path) -> Installed:
    """Install the newest matching version of any source. If that fails, try the next source."""
    program = PROGRAMS[name]
    available: set[str] = set()
    offers: list[tuple[str, Source]] = []
    failures: list[InstallationError] = []
    for source in sources:
        try:
            versions = source.versions(program)
        except InstallationError as error:
            failures.append(error)
            continue
        usable = [one for one in versions if _RELEASE.fullmatch(one) and version_numbers(one) >= program.oldest]
        available.update(usable)
        if matching := [one for one in usable if matches(one, wanted)]:
            offers.append((max(matching, key=version_numbers), source))
    for version, source in sorted(offers, key=lambda offer: version_numbers(offer[0]), reverse=True):
        try:
            installed = _install_version(name, wanted, version, source, work)
        except InstallationError as error:
            failures.append(error)
        else:
            for failure in failures:
                NOTES.warning("%s", failure)
            return installed
    raise _explain(name, wanted, available, failures)


def _install_version(name: str, wanted: str | None, version: str, source: Source, work: Path) -> Installed:
    program = PROGRAMS[name]
    staged, versions = Path(tempfile.mkdtemp(dir=work), "new"), cache_directory() / name
    version = source.unpack(program, version, staged, versions / version)
    if not matches(version, wanted):
        raise UnavailableError(f"{source.title} no longer has {program.title} {wanted}; available: {version}")
    destination = versions / version
    executable = Path("bin", program.files[0])
    try:
        found = find_program(name, str(staged / executable))
    except ExternalProgramError as error:
        raise InstallationError(f"{program.title} {version} from {source.title} does not work here: {error}") from error
    versions.mkdir(exist_ok=True)
    if destination.exists():  # damaged, or it would have been found
        destination.rename(staged.with_name("damaged"))
    staged.rename(destination)
    return Installed(name, found.version, str(destination / executable), source.title)


def _explain(
    name: str, wanted: str | None, available: set[str], failures: list[InstallationError]
) -> InstallationError:
    program = PROGRAMS[name]
    lines = [str(failure) for failure in failures]
    if not failures:
        listed = ", ".join(sorted(available, key=version_numbers)) or "none"
        lines = [f"found no {program.title}{f' {wanted}' if wanted else ''} for this machine; available: {listed}"]
    if program.system_package and (failures or not available):
        lines.append(f"Or install your system's package {program.system_package}.")
    is_final = all(isinstance(failure, UnavailableError) for failure in failures)
    return (UnavailableError if is_final else InstallationError)("\n".join(lines))
