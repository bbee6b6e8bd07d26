"""What a result records about the user's programs and client."""

from __future__ import annotations

import re
import sys
from collections.abc import Collection
from functools import cache
from pathlib import Path

from ha.experiment.user_files import UserFiles
from ha.spec import Topology
from ha.world.real.bundles import bundles_of, client_bundles
from ha.world.real.package_versions import library_version, program_version
from ha.world.real.python_packages import CLIENT_LIBRARIES
from ha.world.real.system_programs import named_programs

_SETTING = re.compile(
    r"-?[0-9]{1,3}(\.[0-9]+)?|[0-9]+m?s|true|false|yes|no|on|off|none|one|all|any|majority|quorum|local|leader|direct"
    r"|primary|secondary|main|classic|disable|require"
    r"|linearizable|serializable|snapshot|repeatable.read|read.(committed|write|only)",
    re.IGNORECASE,
)


def client_options(topology: Topology) -> dict[str, str]:
    """Show only values that are known to be settings, because the report is passed on without the files."""
    options = (item for program, _ in topology.rules.user_programs() for item in program.client.options.items())
    return {name: value if _SETTING.fullmatch(value) else "hidden" for name, value in options}


def user_versions(topology: Topology, seen: Collection[Path]) -> dict[str, str]:
    """Return the versions by package, file or module. `seen`: the executables that ran on the nodes."""
    found: dict[str, str] = {}
    for program, _ in topology.rules.user_programs():
        for bundle in bundles_of(program.packages):
            if contents := bundle.contents():
                found = {name: f"{name} {version}" for name, version in contents.versions.items()} | found
        for file in {file.resolve(): file for file in [*sorted(seen), *named_programs(program)]}.values():
            if found.setdefault(file.name, version := program_version(file)) != version:
                found[str(file)] = version
        if topology.rules.record() is not None:  # else it has no client
            libraries = _libraries(program.client.type, Path(program.here))
            first = [str(one.directory) for one in client_bundles(program)]
            found |= {f"import {name}": library_version(name, *first) for name in libraries}
    return found


@cache
def _libraries(client: str, here: Path) -> list[str]:
    module, is_own, _ = client.partition(":")
    if not is_own:
        return [CLIENT_LIBRARIES[client][0]] if client in CLIENT_LIBRARIES else []
    files = UserFiles()
    files.add_module(module, here)
    files.follow()
    return sorted(files.libraries - {"ha", *sys.stdlib_module_names})
