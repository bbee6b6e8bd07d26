"""CPU quotas, from the files that the kernel shows for them."""

from __future__ import annotations

from pathlib import Path

import pytest

from ha.world.real.machine_load import Throttling, measure_load, usable_cores

V1_MOUNT = "9 8 0:3 /docker/a /sys/fs/cgroup/cpu,cpuacct ro master:1 - cgroup cgroup rw,cpuacct,cpu"
V1_FILES = {"cpu,cpuacct/job/cpu.cfs_quota_us": "25000", "cpu,cpuacct/job/cpu.cfs_period_us": "50000"}
V2_MOUNT = "9 8 0:3 / /sys/fs/cgroup rw - cgroup2 cgroup rw"


def write_machine(root: Path, groups: str, mounts: str, files: dict[str, str], busy_ticks: int = 0) -> None:
    texts = {f"sys/fs/cgroup/{name}": text for name, text in files.items()}
    texts |= {"proc/self/cgroup": groups, "proc/self/mountinfo": mounts, "proc/stat": f"cpu0 {busy_ticks}" + " 0" * 9}
    for name, text in texts.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text + "\n")


@pytest.mark.parametrize(
    ("groups", "mounts", "files"),
    [
        ("0::/", V2_MOUNT, {"cpu.max": "50000 100000"}),
        ("0::/a/b:c", V2_MOUNT, {"a/cpu.max": "50000 100000", "a/b:c/cpu.max": "80000 100000"}),
        ("3:cpuset:/\n2:cpuacct,cpu:/docker/a/job\n0::/", V1_MOUNT, V1_FILES),
    ],
    ids=["container", "parent", "v1-inside-a-container"],
)
def test_the_lowest_quota_limits_the_cores(groups: str, mounts: str, files: dict[str, str], tmp_path: Path) -> None:
    write_machine(tmp_path, groups, mounts, files)
    assert usable_cores(tmp_path) == 0.5


def test_groups_without_a_quota_limit_nothing(tmp_path: Path) -> None:
    files = {
        "a/cpu.max": "max 100000",
        "b/cpu.max": "1 100",
        "cpu/cpu.cfs_quota_us": "-1",
        "cpu/cpu.cfs_period_us": "9",
    }
    write_machine(tmp_path, "1:cpu:/\n0::/a", V2_MOUNT, files)
    assert usable_cores(tmp_path) == usable_cores(tmp_path / "no-cgroups") >= 1


def test_only_new_throttling_counts(tmp_path: Path) -> None:
    write_machine(tmp_path, "0::/a", V2_MOUNT, {"cpu.max": "50000 100000", "cpu.stat": "nr_throttled 40"})
    throttling = Throttling(tmp_path)
    assert throttling.periods() == 0
    write_machine(tmp_path, "0::/a", V2_MOUNT, {"cpu.stat": "nr_periods 99\nnr_throttled 47"})
    assert throttling.periods() == 7


@pytest.mark.parametrize(
    ("files", "busy_ticks", "busy_cores"),
    [
        ({}, 0, 0),
        ({}, 10**9, 0.5),
        ({"cpu.stat": f"usage_usec {10**12}"}, 0, 0.5),
        ({"cpuacct.usage": f"{10**15}"}, 0, 0.5),
        ({"cpu.stat": f"nr_throttled {10**6}"}, 0, 0.5),
    ],
    ids=["idle", "host", "v2", "v1", "v1-without-accounting"],
)
async def test_a_full_quota_is_as_busy_as_a_full_host(files, busy_ticks, busy_cores, tmp_path, nursery) -> None:
    async def work() -> None:
        write_machine(tmp_path, "0::/", V2_MOUNT, files, busy_ticks)

    write_machine(tmp_path, "0::/", V2_MOUNT, {"cpu.max": "50000 100000"})
    nursery.start_soon(work)
    load = await measure_load(0, tmp_path)
    assert (load.busy_cores, load.cores) == (busy_cores, 0.5)
