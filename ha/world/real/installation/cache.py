"""Changes the cache completely or not at all.

Files are unpacked in a staging directory. Then one rename puts them where lookups search. A lock admits one installer
at a time, so each one can delete the staging directory of a predecessor that was killed.
"""

from __future__ import annotations

import fcntl
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import msgspec

from ha.world.real.bundles import CONTENTS, Bundle, Contents
from ha.world.real.external_programs import NOEXEC_CURE, cache_directory, noexec_problem
from ha.world.real.installation.source import Progress, UnavailableError


@contextmanager
def staging(progress: Progress) -> Iterator[Path]:
    """Lock the cache, and yield an empty directory on its file system. Raises UnavailableError."""
    cache = cache_directory()
    try:
        cache.mkdir(parents=True, exist_ok=True)
        lock = (cache / ".lock").open("w")
    except OSError as error:
        raise UnavailableError(
            f"cannot write to the cache {cache}: {error.strerror}\n"
            "Set XDG_CACHE_HOME to a writable directory, for ha install and for your runs."
        ) from error
    with lock:
        if problem := noexec_problem(cache):
            raise UnavailableError(f"{problem}\nSet {NOEXEC_CURE}.")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            progress.step("waiting for another ha install")
            fcntl.flock(lock, fcntl.LOCK_EX)
        directory = cache / ".staging"
        shutil.rmtree(directory, ignore_errors=True)  # a child of a killed installer may still write there
        directory.mkdir(exist_ok=True)
        try:
            yield Path(tempfile.mkdtemp(dir=directory))
        finally:
            shutil.rmtree(directory, ignore_errors=True)


def add_bundle(bundle: Bundle, unpack: Callable[[Bundle, Path], Contents], work: Path) -> Contents:
    if not re.fullmatch(r"[\w@%+=,./-]+", cache := str(cache_directory())):
        raise UnavailableError(
            f"packages cannot run in {cache!r}; set XDG_CACHE_HOME to a path without spaces or symbols"
        )
    staged = Path(tempfile.mkdtemp(dir=work), "new")
    contents = unpack(bundle, staged)
    (staged / CONTENTS).unlink(missing_ok=True)  # a package may have put a link there
    (staged / CONTENTS).write_bytes(msgspec.json.encode(contents))
    move_into_cache(staged, bundle.directory)
    return contents


def move_into_cache(staged: Path, destination: Path) -> None:
    destination.parent.mkdir(exist_ok=True)
    if destination.exists():  # damaged or incomplete, or it would have been found
        destination.rename(staged.with_name("damaged"))
    staged.rename(destination)
