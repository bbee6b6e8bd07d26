"""Optional programs and packages. A test that needs a missing one is skipped, except in CI, where it fails."""

from __future__ import annotations

import importlib.util
import os
import shutil
from pathlib import Path
from typing import NoReturn

import pytest

from ha.world.real.external_programs import ExternalProgramError, find_etcd, find_haproxy

IN_CI = os.environ.get("CI", "").lower() in {"true", "1"}
_FINDERS = {"etcd": find_etcd, "haproxy": find_haproxy}


def require(program: str | Path) -> Path:
    """Return the path of an executable. A name is looked up as ``ha`` does it, or on the PATH."""
    if find := _FINDERS.get(str(program)):
        try:
            return Path(find().path)
        except ExternalProgramError as error:
            _missing(f"{error}; {error.advice}")
    return Path(shutil.which(program) or _missing(f"{program} is not installed; see CONTRIBUTING.md"))


def require_package(name: str) -> None:
    if importlib.util.find_spec(name) is None:
        _missing(f"the Python package {name} is not installed; see CONTRIBUTING.md")


def _missing(reason: str) -> NoReturn:
    if IN_CI:
        pytest.fail(f"CI must run this test, but {reason}")
    pytest.skip(reason)
