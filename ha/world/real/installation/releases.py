"""The releases that the makers of etcd and Kubernetes publish, for machines on which no package fits.

Each download must have the SHA-256 that is published beside it. That reveals a damaged or exchanged file. Only HTTPS
protects against a server that exchanges both, so a redirect may not leave it.
"""

from __future__ import annotations

import platform
import re
import shutil
import tarfile
from pathlib import Path

from ha.spec.kubernetes.engines import Program
from ha.world.real.external_programs import matches, version_numbers
from ha.world.real.installation.downloads import open_url, read_url, save
from ha.world.real.installation.source import InstallationError, Progress, UnavailableError

_ROOTS = {"etcd": "https://github.com/etcd-io/etcd/releases/download", "kubernetes": "https://dl.k8s.io/release"}
_ETCD_INDEX = "https://api.github.com/repos/etcd-io/etcd/releases?per_page=100"
_ETCD_SERIES = "3.5"
"""The default, because the published figures were measured with it."""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64le", "s390x": "s390x"}
_ADVICE = "Check the network, or name a mirror with --releases URL."


class Releases:
    """`mirror`: a URL with the directories ``etcd`` and ``kubernetes``. None: the makers' own servers."""

    title = "its makers' releases"

    def __init__(self, mirror: str | None, work: Path, progress: Progress) -> None:
        self._roots = {name: f"{mirror.rstrip('/')}/{name}" for name in _ROOTS} if mirror else _ROOTS
        self._etcd_index = f"{self._roots['etcd']}/releases.json" if mirror else _ETCD_INDEX
        self._architecture = _ARCHITECTURES.get(platform.machine())
        self._work = work
        self._progress = progress

    def versions(self, program: Program, wanted: str | None) -> list[str]:
        if program.makers is None or self._architecture is None:
            return []
        numbers = version_numbers(wanted or "")
        series = ".".join(map(str, numbers))
        if len(numbers) >= 3:
            return [series]  # an index has only the latest releases
        self._progress.step(f"looking for a release of {program.title}")
        try:
            if program.makers == "etcd":
                tags = re.findall(r'"tag_name":\s*"v([0-9.]+)"', _read_text(self._etcd_index))
                return [tag for tag in tags if wanted or matches(tag, _ETCD_SERIES)]
            marker = f"stable-{series}.txt" if series else "stable.txt"
            return [_read_text(f"{self._roots['kubernetes']}/{marker}").strip().removeprefix("v")]
        except UnavailableError:
            return []

    def unpack(self, program: Program, version: str, directory: Path, destination: Path) -> str:  # noqa: ARG002
        assert program.makers is not None
        release, names = f"{self._roots[program.makers]}/v{version}", (*program.files, *program.tools)
        (executables := directory / "bin").mkdir(parents=True)
        if program.makers == "etcd":
            archive = self._work / f"etcd-v{version}-linux-{self._architecture}.tar.gz"
            self._download(f"{release}/{archive.name}", f"{release}/SHA256SUMS", archive)
            _extract(archive, names, executables)
        else:
            for name in names:
                url = f"{release}/bin/linux/{self._architecture}/{name}"
                self._download(url, f"{url}.sha256", executables / name)
        for file in executables.iterdir():
            file.chmod(0o755)
        return version

    def _download(self, url: str, checksums_url: str, path: Path) -> None:
        line = rf"^([0-9a-f]{{64}})(?: +\*?(?:\./)?{re.escape(path.name)})?\s*$"
        published = re.search(line, _read_text(checksums_url), re.MULTILINE)
        if published is None:
            raise InstallationError(f"{checksums_url} has no SHA-256 of {path.name}")
        with open_url(url, _ADVICE) as response:
            self._progress.step(f"downloading {path.name}", response.length)
            sha256 = save(response, path, self._progress)
        if sha256 != published[1]:
            raise InstallationError(f"{path.name} has the SHA-256 {sha256}; the release has {published[1]}")


def _extract(archive: Path, names: tuple[str, ...], directory: Path) -> None:
    """Copy the files with these names. The archive decides on no path."""
    try:
        with tarfile.open(archive) as files:
            for member in files:
                name = member.name.partition("/")[2]
                if name in names and member.isfile() and (content := files.extractfile(member)):
                    with (directory / name).open("wb") as file:
                        shutil.copyfileobj(content, file)
    except (tarfile.TarError, EOFError, OSError) as error:
        raise InstallationError(f"cannot unpack {archive.name}: {error}") from error


def _read_text(url: str) -> str:
    return read_url(url, _ADVICE).decode(errors="replace")
