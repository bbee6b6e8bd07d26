"""Downloads over HTTP and HTTPS, through the proxy that the environment names."""

from __future__ import annotations

import errno
import hashlib
from collections.abc import Iterator
from contextlib import contextmanager
from http.client import HTTPException, HTTPResponse
from pathlib import Path
from urllib.error import HTTPError
from urllib.parse import urlsplit
from urllib.request import build_opener, getproxies, proxy_bypass

from ha.world.real.installation.source import InstallationError, Progress, UnavailableError

_SILENCE_S = 60
_READ_BYTES_MAX = 16 << 20


def read_url(url: str, advice: str) -> bytes:
    with open_url(url, advice) as response:
        return response.read(_READ_BYTES_MAX)


def save(response: HTTPResponse, path: Path, progress: Progress, size_bytes: int | None = None) -> str:
    """Write a response to a file, and return its SHA-256. Raises InstallationError unless it has the given size."""
    sha256 = hashlib.sha256()
    with path.open("wb") as file:
        while data := response.read(1 << 20):
            file.write(data)
            sha256.update(data)
            progress.advance(len(data))
            if size_bytes is not None and file.tell() > size_bytes:
                raise InstallationError(f"{response.url} has more than the expected {size_bytes:,} bytes")
        if size_bytes is not None and file.tell() < size_bytes:
            raise InstallationError(f"{response.url} ended after {file.tell():,} of {size_bytes:,} bytes")
    return sha256.hexdigest()


@contextmanager
def open_url(url: str, advice: str) -> Iterator[HTTPResponse]:
    """Raises UnavailableError if the server has no such file, and otherwise InstallationError.

    `advice`: what to do if the server does not answer.
    """
    failure, parts = f"cannot download {url}", urlsplit(url)
    if parts.scheme in getproxies() and not proxy_bypass(parts.netloc):
        failure += f" through the proxy in ${parts.scheme}_proxy"  # its URL can contain a password
    try:
        with build_opener().open(url, timeout=_SILENCE_S) as response:
            if parts.scheme == "https" and not response.url.startswith("https:"):
                raise InstallationError(f"{url} redirects to a server without HTTPS")
            yield response
    except HTTPError as error:
        error.close()
        raise (UnavailableError if error.code in (404, 410) else InstallationError)(f"{failure}: {error}") from error
    except (OSError, HTTPException, ValueError) as error:
        if isinstance(error, OSError) and error.errno in (errno.ENOSPC, errno.EDQUOT):
            advice = "Free some space, or set XDG_CACHE_HOME to another disk."
        raise InstallationError(f"{failure}: {error}\n{advice}") from error
