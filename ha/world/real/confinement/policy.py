"""Decides which paths a user's command may change."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from tempfile import gettempdir

from ha.spec.problems import Problem
from ha.world.real.confinement.view import Confinement
from ha.world.real.host_files import expand_folder, homes
from ha.world.real.mounts import is_below


def allowed_paths(names: Iterable[str] | None, here: str | None) -> list[Path]:
    """Return the real paths for a field ``writable``."""
    folder = _real(here or ".")
    expanded = (expand_folder(f"{name}/", HERE=str(folder)) for name in names or ())
    return [_real(folder / os.path.expanduser(name)) for name in expanded]  # noqa: PTH111  (never raises)


def check_allowed(names: Sequence[str] | None, here: str | None, file: Path | str, field: str) -> Iterator[Problem]:
    """Yield a problem for each path that does not exist, and so cannot be mounted."""
    for i, name in enumerate(names or ()):
        if "\0" in name or not os.access(allowed_paths([name], here)[0], os.F_OK):
            yield Problem(
                file=str(file),
                field=f"{field}[{i}]",
                message=f"no such file or folder: {name!r}",
                allowed=f"one that exists: an absolute path, ~/PATH, or a path relative to {here or '.'}",
            )


def plan_confinement(
    needed: Iterable[Path | str], allowed: Sequence[Path], copies: Sequence[Path], scratch: Path
) -> Confinement:
    """`needed`: the run and ``$HERE``. Only the user's `allowed` paths open a home directory, or the root."""
    guarded = {_real(path) for path in ("/", *homes()) if os.path.isabs(path)}  # noqa: PTH117  (HOME may be empty)
    protected = {path for path in guarded if os.access(f"{path}/", os.X_OK) and not is_below(path, allowed)}
    writable = {*map(_real, (*needed, gettempdir())), *allowed} - protected
    return Confinement(
        writable=sorted(str(path) for path in writable if path.exists()),
        protected=sorted(map(str, protected)),
        copies=list(map(str, copies)),
        scratch=str(scratch),
    )


def _real(path: Path | str) -> Path:
    return Path(os.path.realpath(path))
