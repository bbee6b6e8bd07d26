"""A mirror of Debian on loopback, with Debian's own files and signatures.

The machine's apt fetches them, so the tests need no address, proxy or password of a mirror.
"""

from __future__ import annotations

import lzma
import os
import shutil
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path
from urllib.parse import unquote

from ha.world.real.installation.debian.index import field
from ha.world.real.installation.debian.suite import SUITES
from tests.programs import require


class _Mirror(HTTPServer):
    def __init__(self, directory: Path) -> None:
        super().__init__(("127.0.0.1", 0), partial(_Handler, directory=directory))
        self._directory = directory
        self._packages_by_path: dict[str, str] = {}

    def fetch_indexes(self) -> None:
        query = [require("apt-get"), "indextargets", "--format", "$(REPO_URI)", "Label: Debian"]
        urls = subprocess.check_output(query, text=True).split()
        assert urls, "apt knows no mirror of Debian: run `apt-get update`, or set HA_DEBIAN_MIRROR"
        keyring = "/usr/share/keyrings/debian-archive-keyring.gpg"
        sources = [f"deb [signed-by={keyring} target=Packages] {urls[0]} {codename} main\n" for codename in SUITES]
        (self._directory / "sources.list").write_text("".join(sources))
        (self._directory / "lists/partial").mkdir(parents=True, exist_ok=True)
        self._apt_get("update", "--error-on=any")
        for file in self._directory.glob("lists/*_dists_*"):
            path = self._directory.joinpath("dists", *file.name.partition("_dists_")[2].split("_"))
            path.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(file, path)
            if path.name == "Packages.xz":
                index = lzma.decompress(path.read_bytes())
                for entry in index.decode().split("\n\n"):
                    package = f"{field(entry, 'Package')}={field(entry, 'Version')}"
                    self._packages_by_path[field(entry, "Filename")] = package
                # apt would decompress the index again for each download.
                file.with_suffix("").write_bytes(index)
                file.unlink()

    def fetch_package(self, path: str) -> None:
        if path in self._packages_by_path and not (file := self._directory / path).exists():
            self._apt_get("download", self._packages_by_path[path])
            [download] = self._directory.glob("*.deb")
            file.parent.mkdir(parents=True, exist_ok=True)
            download.rename(file)

    def _apt_get(self, *arguments: str) -> None:
        options = {
            "Dir::Etc::SourceList": self._directory / "sources.list",
            "Dir::Etc::SourceParts": os.devnull,
            "Dir::State::Lists": self._directory / "lists",
            "Dir::State::status": os.devnull,
            "Dir::Cache": self._directory,
            "Dir::Cache::pkgcache": "packages.bin",
            "Acquire::GzipIndexes": "true",
            "Acquire::IndexTargets::deb::Packages::KeepCompressedAs": "xz",
        }
        command = ["apt-get", *(f"-o{name}={value}" for name, value in options.items()), *arguments]
        done = subprocess.run(command, cwd=self._directory, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr


class _Handler(SimpleHTTPRequestHandler):
    server: _Mirror

    def do_GET(self) -> None:
        self.server.fetch_package(unquote(self.path).removeprefix("/"))
        super().do_GET()

    def log_message(self, *_: object) -> None:
        pass


@contextmanager
def apt_mirror(directory: Path) -> Iterator[str]:
    """Yield the URL of the mirror."""
    with _Mirror(directory) as server:
        server.fetch_indexes()
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
            thread.join()
