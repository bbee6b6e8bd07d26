"""Programs of another project, for tests of the network of namespaces."""

from __future__ import annotations

import sys

import msgspec

from ha.world import Host


class Script(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    text: str
    env: dict[str, str] = {}


async def python(host: Host, config: Script) -> None:
    host.processes.execute([sys.executable, "-I", "-S", "-u", "-c", config.text], env=config.env)
