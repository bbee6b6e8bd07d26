from __future__ import annotations

import os
from pathlib import Path

from ha.world.real.system_info import read_system_info


def test_system_info_describes_this_machine() -> None:
    info = read_system_info("a")
    assert info.kernel_version == os.uname().release
    assert str(info.boot_id) == Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    total_kib = next(line for line in Path("/proc/meminfo").read_text().splitlines() if line.startswith("MemTotal"))
    assert info.memory_bytes == int(total_kib.split()[1]) * 1024
    assert info.cpus == os.cpu_count()
    assert info.storage_bytes == os.statvfs(".").f_blocks * os.statvfs(".").f_frsize


def test_every_node_has_its_own_lasting_identity() -> None:
    first, second = read_system_info("a"), read_system_info("b")
    assert first.machine_id != second.machine_id
    assert first.boot_id == second.boot_id
    assert read_system_info("a") == first
