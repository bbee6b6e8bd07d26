"""Runs `writers` in the way of the real etcd."""

import sys
from pathlib import Path

import msgspec

from ha.world import Host


class Config(msgspec.Struct):
    way: str


async def serve(host: Host, config: Config) -> None:
    script = str(Path(__file__).with_name("writers.py"))
    host.processes.execute([sys.executable, "-IS", script, config.way], disk_faults=True)
