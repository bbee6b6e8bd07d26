"""One release of Debian as a source of packages. Its bundles bring all their libraries."""

from __future__ import annotations

import platform
import re
import tempfile
from collections.abc import Sequence
from functools import cached_property
from pathlib import Path

from ha.spec.custom.packages import DEBIAN, Package
from ha.spec.kubernetes.engines import Program
from ha.world.real.bundles import Bundle, Contents
from ha.world.real.installation.cache import add_bundle
from ha.world.real.installation.debian.archive import extract, programs_among
from ha.world.real.installation.debian.index import Index
from ha.world.real.installation.debian.linking import C_LIBRARY, link
from ha.world.real.installation.debian.mirror import Mirror
from ha.world.real.installation.relocation import relocate
from ha.world.real.installation.source import InstallationError, Progress, UnavailableError, combine, warn_of

SUITES = {"trixie": "Debian 13", "bookworm": "Debian 12"}
"""Each needs its keys in ``keys.asc``."""
_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64", "ppc64le": "ppc64el"}
"""Where Debian's name differs from the kernel's."""


class Suite:
    """`work`: a directory for temporary files."""

    def __init__(self, codename: str, mirrors: Sequence[Mirror], work: Path, progress: Progress) -> None:
        self.title = SUITES[codename]
        self._codename = codename
        self._mirrors = mirrors
        self._work = work
        self._progress = progress
        self._failures: list[InstallationError] = []

    def versions(self, program: Program, wanted: str | None) -> list[str]:  # noqa: ARG002
        if program.system_package is None:
            return []
        _, index = self._origin
        return re.findall(r"^\d+(?:\.\d+)*", index.version(program.system_package))

    def unpack(self, program: Program, version: str, directory: Path, destination: Path) -> str:  # noqa: ARG002
        """Link to a bundle. The installer tries the program in `directory`, so its loader must already be in place."""
        names = filter(None, (program.system_package, program.tools_package))
        bundle = Bundle(DEBIAN, tuple(Package(name, version) for name in names))
        add_bundle(bundle, self.unpack_bundle, self._work)
        (directory / "bin").mkdir(parents=True)
        for name in (*program.files, *program.tools):
            if executable := next(bundle.directory.glob(f"usr/*bin/{name}"), None):  # etcd 3.4 has no etcdutl
                (directory / "bin" / name).symlink_to(executable)
        return version

    def unpack_bundle(self, bundle: Bundle, directory: Path) -> Contents:
        _, index = self._origin
        versions = {package.name: index.version(package.name) for package in bundle.packages}
        for package in bundle.packages:
            if not (version := versions[package.name]) or not package.allows(version):
                raise UnavailableError(f"{self.title} has no {package}" + (f", only {version}" if version else ""))
        owners = self._unpack_closure(list(versions), directory)
        relocate(directory, bundle.directory)
        if (directory / C_LIBRARY).exists():
            link(directory, bundle.directory, self._patchelf_tree)
        return Contents(versions, owners, is_self_contained=True)

    @cached_property
    def _origin(self) -> tuple[Mirror, Index]:
        """The first mirror that serves this release. One that has failed is not tried again for the next bundle."""
        architecture = _ARCHITECTURES.get(platform.machine(), platform.machine())
        for mirror in self._mirrors[len(self._failures) :]:
            self._progress.step(f"downloading the index of {self.title}")
            try:
                index = mirror.read_index(self._codename, architecture)
            except InstallationError as error:
                self._failures.append(error)
            else:
                warn_of(self._failures)
                return mirror, index
        raise combine(self._failures)

    @cached_property
    def _patchelf_tree(self) -> Path:
        tree = Path(tempfile.mkdtemp(dir=self._work))
        self._unpack_closure(["patchelf"], tree)
        return tree

    def _unpack_closure(self, names: Sequence[str], tree: Path) -> dict[str, str]:
        """Unpack packages with their dependencies. Return the owner of each program."""
        mirror, index = self._origin
        entries = index.closure(names)
        size_bytes = sum(entry.file.size_bytes for entry in entries)
        self._progress.step(f"downloading {', '.join(names)} of {self.title}", size_bytes)
        owners: dict[str, str] = {}
        for entry in entries:
            try:
                archive = mirror.download(entry.file)
            except UnavailableError as error:
                raise InstallationError(f"{error}\nThe mirror is incomplete. Try later, or name another.") from error
            folder = C_LIBRARY if entry.name == C_LIBRARY else "."
            files = extract(entry.name, archive, tree, folder)
            owners |= dict.fromkeys(programs_among(files, tree), f"{entry.name} {entry.version}")
        return owners
