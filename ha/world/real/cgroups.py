"""The limits that control groups (v1 or v2) put on this process, as in a container or a unit of systemd.

The limit of every ancestor of a group applies too. `root` is the directory that contains ``proc`` and ``sys``.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple


class CpuQuota(NamedTuple):
    """When a group has used its quota, the kernel stops all its processes until the next period."""

    group: Path
    cores: float
    period_s: float

    def throttled_periods(self) -> int:
        """Return in how many periods the quota has run out."""
        return _counters(self.group / "cpu.stat").get("nr_throttled", 0)

    def used_s(self) -> float:
        """Return the processor time of the group. If the group does not account for it, return a lower bound."""
        if (used_us := _counters(self.group / "cpu.stat").get("usage_usec")) is not None:
            return used_us / 1e6
        if used_ns := _read(self.group / "cpuacct.usage"):
            return int(used_ns) / 1e9
        return self.throttled_periods() * self.period_s * self.cores


def cpu_quotas(root: Path = Path("/")) -> list[CpuQuota]:
    quotas = []
    for group in _groups("cpu", root):
        quota_us, _, period_us = _read(group / "cpu.max").partition(" ")
        if not quota_us:
            quota_us, period_us = _read(group / "cpu.cfs_quota_us"), _read(group / "cpu.cfs_period_us")
        if quota_us.isdecimal() and period_us.isdecimal():  # no limit is "max" or -1
            quotas.append(CpuQuota(group, int(quota_us) / int(period_us), int(period_us) / 1e6))
    return quotas


def free_memory_bytes(root: Path = Path("/")) -> Iterator[int]:
    """Yield what remains of each limit of memory."""
    for group in _groups("memory", root):
        limit = _read(group / "memory.max") or _read(group / "memory.limit_in_bytes")
        if limit.isdecimal():
            used = _counters(group / "memory.stat")
            yield int(limit) - used.get("anon", used.get("total_rss", 0))


def _groups(controller: str, root: Path) -> Iterator[Path]:
    """Yield the directories of this process's group and of its ancestors."""
    for line in _read(root / "proc/self/cgroup").splitlines():
        _, controllers, name = line.split(":", 2)
        if not controllers or controller in controllers.split(","):  # v2 lists none
            mount, group = _locate(Path(name), controllers, root)
            for ancestor in (group, *group.parents):
                yield root / mount.relative_to("/") / ancestor


def _locate(group: Path, controllers: str, root: Path) -> tuple[Path, Path]:
    """Return the mount that shows a group, and the group's path in it. A container mounts only its own subtree."""
    for line in _read(root / "proc/self/mountinfo").splitlines():
        _, _, _, subtree, mount, *_, kind, _, options = line.split(" ")
        if controllers:
            is_hierarchy = kind == "cgroup" and set(controllers.split(",")) <= set(options.split(","))
        else:
            is_hierarchy = kind == "cgroup2"
        if is_hierarchy and group.is_relative_to(subtree):
            return Path(mount), group.relative_to(subtree)
    return Path("/sys/fs/cgroup", controllers), group.relative_to("/")


def _counters(file: Path) -> dict[str, int]:
    return {name: int(value) for name, value in map(str.split, _read(file).splitlines())}


def _read(file: Path) -> str:
    """Return the text of a file, or nothing if this machine lacks or hides it."""
    try:
        return file.read_text(encoding="utf-8", errors="surrogateescape").strip()
    except (FileNotFoundError, PermissionError):
        return ""
