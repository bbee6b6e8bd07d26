"""Makes the executables of a bundle independent of the machine's libraries.

patchelf writes the paths of Debian's loader and libraries into each executable, so the age of the machine's C library
does not matter. LD_LIBRARY_PATH cannot replace the loader. It would also force Debian's libraries on the machine's
shell and tools, which may need newer ones.
"""

from __future__ import annotations

import subprocess
from pathlib import Path

from ha.world.real.bundles import DEBIAN_LIBRARIES
from ha.world.real.installation.source import InstallationError, run_tool

C_LIBRARY = "libc6"
"""The package, and its directory in a tree. It stays apart, because it crashes programs that use another loader."""
_ALTERNATIVES = ("usr/lib/*-linux-*/blas", "usr/lib/*-linux-*/lapack")
"""Libraries that only an installation script would link into the usual directory."""


def link(tree: Path, destination: Path, patchelf_tree: Path) -> None:
    """Link the files in `tree` for its later place, `destination`. `patchelf_tree`: that package, unpacked."""
    patchelf_libraries = ":".join(str(patchelf_tree / path) for path in _library_directories(patchelf_tree))
    command = [str(patchelf_tree / _loader(patchelf_tree)), "--library-path", patchelf_libraries]
    command.append(str(patchelf_tree / "usr/bin/patchelf"))

    def patchelf(*arguments: str | Path, check: bool = True) -> subprocess.CompletedProcess[str]:
        done = run_tool([*command, *map(str, arguments)], tree)
        if check and done.returncode != 0:
            raise InstallationError(f"patchelf {arguments[-1]} exited with {done.returncode}: {done.stderr.strip()}")
        return done

    patchelf("--version")  # so that a failed query below means that the file lacks the entry
    loader = destination / _loader(tree)
    libraries = [str(destination / path) for path in _library_directories(tree)]
    for file in _elf_files(tree):
        is_executable = patchelf("--print-interpreter", file, check=False).returncode == 0
        old_paths = patchelf("--print-rpath", file, check=False).stdout.strip()
        if is_executable or old_paths:  # other libraries inherit the RPATH of the executable
            moved = [f"{destination}{path}" if path.startswith("/") else path for path in old_paths.split(":") if path]
            patchelf("--force-rpath", "--set-rpath", ":".join([*moved, *libraries]), file)
        if is_executable:
            patchelf("--set-interpreter", loader, file)


def _library_directories(tree: Path) -> list[Path]:
    patterns = (*DEBIAN_LIBRARIES, *_ALTERNATIVES)
    paths = [path for root in (tree / C_LIBRARY, tree) for pattern in patterns for path in sorted(root.glob(pattern))]
    return [path.relative_to(tree) for path in paths if path.is_dir()]


def _loader(tree: Path) -> Path:
    for path in (tree / C_LIBRARY).rglob("ld*.so.[0-9]"):
        if not path.is_symlink():
            return path.relative_to(tree)
    raise InstallationError(f"the package {C_LIBRARY} has no loader")


def _elf_files(tree: Path) -> list[Path]:
    files = []
    for path in tree.rglob("*"):
        if not path.is_symlink() and path.is_file() and not path.is_relative_to(tree / C_LIBRARY):
            with path.open("rb") as file:
                if file.read(4) == b"\x7fELF":
                    files.append(path.relative_to(tree))
    return files
