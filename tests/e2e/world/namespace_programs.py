"""Programs of another project, for tests of the network of namespaces."""

from __future__ import annotations

import sys

import msgspec

from ha.world import Host

_DAEMON = """
import os, signal
if not os.fork():
    os.setsid()
    if os.fork():
        os._exit(0)
    print("daemon")
signal.pause()
"""


class Script(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    text: str = ""
    env: dict[str, str] = {}


async def python(host: Host, config: Script) -> None:
    host.processes.execute([sys.executable, "-I", "-S", "-u", "-c", config.text], env=config.env)


async def daemonises(host: Host, config: Script) -> None:
    """Leaves a process in another session, without a parent, which prints ``daemon``."""
    await python(host, Script(_DAEMON, config.env))
