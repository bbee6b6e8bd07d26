"""Downloads from a mirror of Debian, which need not be trusted.

Debian signs InRelease. That file has the SHA-256 of the index, and the index has that of each package. Nothing is
decompressed before its check. A mirror can still serve an earlier state of the same release, because a stable release
has no date of expiry.

``keys.asc`` holds the public archive and release keys of Debian 12 and 13, from the package debian-archive-keyring.
"""

from __future__ import annotations

import gzip
import importlib.util
import lzma
import re
import zlib
from collections.abc import Callable
from pathlib import Path
from urllib.parse import quote

from ha.world.real.installation.debian.index import Index, RemoteFile, field
from ha.world.real.installation.downloads import open_url, read_url, save
from ha.world.real.installation.source import InstallationError, Progress, UnavailableError
from ha.world.real.python_packages import install_command

DEBIAN_KEYS = Path(__file__).with_name("keys.asc")
_REQUIREMENT = "pysequoia==0.1.37"
_ADVICE = "Check the network and your proxy, or name another mirror in HA_DEBIAN_MIRROR."
_MISSING_RELEASE = (
    "The URL of a mirror usually ends in /debian. For an old release, add the URL\n"
    "of Debian's archive to HA_DEBIAN_MIRROR: https://www.debian.org/distrib/archive"
)
_INDEXES: dict[str, Callable[[bytes], bytes]] = {"Packages.xz": lzma.decompress, "Packages.gz": gzip.decompress}


class Mirror:
    """`work`: a directory for the downloads."""

    def __init__(self, url: str, keyring: Path, work: Path, progress: Progress) -> None:
        self._url = url.rstrip("/")
        self._keyring = keyring
        self._work = work
        self._progress = progress

    def read_index(self, codename: str, architecture: str) -> Index:
        """Raises UnavailableError if the mirror lacks the release, and otherwise InstallationError."""
        url = f"{self._url}/dists/{codename}/InRelease"
        release = self._read_signed(url)
        if (signed_codename := field(release, "Codename")) != codename:
            raise InstallationError(f"{url} describes the release {signed_codename!r}, not {codename}")
        for name, decompress in _INDEXES.items():
            path = f"main/binary-{architecture}/{name}"
            if line := re.search(rf"^ ([0-9a-f]{{64}}) +([0-9]+) {re.escape(path)}\s*$", release, re.MULTILINE):
                file = self.download(RemoteFile(f"dists/{codename}/{path}", int(line[2]), line[1]))
                try:
                    return Index(decompress(file.read_bytes()).decode(errors="replace"))
                except (lzma.LZMAError, zlib.error, gzip.BadGzipFile, EOFError) as error:
                    raise InstallationError(f"cannot unpack {path} of {codename}: {error}") from error
        raise UnavailableError(f"{url} lists no packages for {architecture}")

    def download(self, file: RemoteFile) -> Path:
        """Return a verified copy of a file. Bundles share many libraries, so each is downloaded once."""
        url, verified = f"{self._url}/{quote(file.path)}", self._work / file.sha256
        if verified.exists():
            self._progress.advance(file.size_bytes)
            return verified
        unverified = verified.with_suffix(".part")
        with open_url(url, _ADVICE) as response:
            sha256 = save(response, unverified, self._progress, file.size_bytes)
        if sha256 != file.sha256:
            raise InstallationError(f"{url} has the SHA-256 {sha256}; the signed release has {file.sha256}")
        return unverified.rename(verified)

    def _read_signed(self, url: str) -> str:
        """Return only the text that a key of the keyring has signed."""
        if importlib.util.find_spec("pysequoia") is None:
            raise UnavailableError(
                f"checking Debian's signature needs pysequoia; add it with: {install_command(_REQUIREMENT)}"
            )
        import pysequoia  # noqa: PLC0415  (an extra)

        try:
            keys = pysequoia.Cert.split_file(str(self._keyring))
        except RuntimeError as error:
            raise UnavailableError(f"cannot read OpenPGP keys from {self._keyring}: {_first_line(error)}") from error
        try:
            message = pysequoia.verify(read_url(url, _ADVICE), lambda _key_ids: keys)
        except UnavailableError as error:
            raise UnavailableError(f"{error}\n{_MISSING_RELEASE}") from error
        except RuntimeError as error:
            signer = "Debian" if self._keyring == DEBIAN_KEYS else f"a key in {self._keyring}"
            raise InstallationError(
                f"{url} has no valid signature of {signer}: {_first_line(error)}\n{_ADVICE}"
            ) from error
        assert message.valid_sigs
        return (message.bytes or b"").decode(errors="replace")


def _first_line(error: RuntimeError) -> str:
    """Sequoia may append a backtrace."""
    return str(error).partition("\n")[0]
