"""The facts about this machine that every node reports as its own."""

from __future__ import annotations

import os
import platform
import shutil
import uuid
from functools import cache
from pathlib import Path

from ha.world import SystemInfo

_ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Go's names, where they differ from the kernel's."""


@cache
def read_system_info(node: str) -> SystemInfo:
    """Return what the operating system reports about the machine.

    Nodes share the kernel, but each needs an identity. It is derived from that of the machine, so it survives restarts.
    """
    system = os.uname()
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    try:
        machine_id = Path("/etc/machine-id").read_text(encoding="ascii").strip()
    except FileNotFoundError:  # as in many containers
        machine_id = boot_id
    try:
        os_image = platform.freedesktop_os_release()["PRETTY_NAME"]
    except OSError:
        os_image = system.sysname
    return SystemInfo(
        architecture=_ARCHITECTURES.get(system.machine, system.machine),
        kernel_version=system.release,
        os_image=os_image,
        machine_id=uuid.uuid5(uuid.NAMESPACE_DNS, f"{node}.{machine_id}"),
        boot_id=uuid.UUID(boot_id),
        cpus=os.cpu_count() or 1,
        memory_bytes=os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES"),
        storage_bytes=shutil.disk_usage(".").total,  # the processes of nodes start in the directory of the run
    )
