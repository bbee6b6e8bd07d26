"""Python libraries from the index that pip or uv is set up to use. ha's own environment does not change."""

from __future__ import annotations

import re
import sys
from importlib.metadata import distributions
from pathlib import Path

from ha.world.real.bundles import Bundle, Contents
from ha.world.real.installation.source import InstallationError, Progress, run_tool
from ha.world.real.python_packages import installer_words


def unpack_libraries(bundle: Bundle, directory: Path, progress: Progress) -> Contents:
    progress.step(f"downloading {bundle}")
    wanted = [
        f"{name}=={version}{'.*' if re.fullmatch(r'[0-9.]+', version) else ''}" if version else name
        for name, version in bundle.packages
    ]
    # uv applies the constraints of a project around its working directory, and the cache may lie in one.
    done = run_tool([*installer_words(), "--quiet", "--target", str(directory.absolute()), *wanted], Path("/"))
    if done.returncode != 0:
        raise InstallationError(done.stderr.strip()[-1500:] or f"pip exited with {done.returncode}")
    (directory / "bin").mkdir(exist_ok=True)
    (directory / "bin/python3").symlink_to(Path(sys.executable).resolve())  # compiled modules fit no other version
    return library_contents([one.name.partition("[")[0] for one in bundle.packages], directory)


def library_contents(names: list[str], directory: Path) -> Contents:
    """Return the installed modules. A library without a wheel may list others too, such as ``setup.py``."""
    found = {name: one for name in names for one in distributions(name=name, path=[str(directory)])}
    modules = {
        str(file): f"{name} {one.version}"
        for name, one in found.items()
        for file in one.files or ()
        if file.suffix == ".py" and ".." not in file.parts and (directory / file).exists()
    }
    return Contents({name: one.version for name, one in found.items()}, modules)
