"""The commands of a container stay inside it, and pause and die with its process."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import msgspec
import trio

from ha.model.node.container import Config
from ha.world import Mount
from ha.world.real.world import open_world

SCRIPT = "sleep 1234.5 & sleep 1234.5"


def states() -> list[str]:
    """The states of the script's two background and foreground commands."""
    found = []
    for process in Path("/proc").iterdir():
        try:
            if process.name.isdecimal() and (process / "cmdline").read_bytes() == b"sleep\x001234.5\x00":
                found.append((process / "stat").read_text().rpartition(")")[2].split()[0])
        except (FileNotFoundError, ProcessLookupError):
            continue
    return found


async def until(condition: Callable[[], bool]) -> None:
    with trio.fail_after(10):
        while not condition():
            await trio.sleep(0.01)


async def test_commands_are_paused_resumed_and_killed_with_their_node(tmp_path: Path) -> None:
    config = Config(host_name="web", argv=["sh", "-c", SCRIPT], environment={"PATH": "/usr/bin:/bin"})
    async with open_world(nodes=["n"], directory=tmp_path, seed=1, preload=["ha.model.node.container"]) as world:
        await world.boot("n", "web", "ha.model.node.container:serve", msgspec.json.encode(config))
        await until(lambda: len(states()) == 2)
        await world.signal("n", "pause")
        await until(lambda: states() == ["T", "T"])
        await world.signal("n", "resume")
        await until(lambda: states() == ["S", "S"])
        await world.signal("n", "kill")
        await until(lambda: states() == [])


async def test_commands_cannot_reach_the_files_of_the_machine(tmp_path: Path) -> None:
    volume = tmp_path / "disks/n/kubelet/volume"
    volume.mkdir(parents=True)
    (volume / "link").symlink_to(tmp_path)
    escapes = f"chroot / true || mount -o remount,bind,rw /v || ls /proc/1/cwd/{'../' * 20}{tmp_path} || echo confined"
    cases = {
        "plain": ("volume", "confined"),
        "link": ("volume/link", "symbolic link"),
        "below-link": ("volume/link/new", "symbolic link"),
    }
    async with open_world(nodes=["n"], directory=tmp_path, seed=1, preload=["ha.model.node.container"]) as world:
        for name, (source, expected) in cases.items():
            mounts = [Mount("kubelet", "inner", "/v/inner"), Mount("kubelet", source, "/v", read_only=True)]
            argv = ["sh", "-c", f"touch /v/inner/file || exit; {escapes}"]
            config = Config(host_name=name, argv=argv, environment={"PATH": "/usr/sbin:/usr/bin:/bin"}, mounts=mounts)
            await world.boot("n", name, "ha.model.node.container:serve", msgspec.json.encode(config))
            log = tmp_path / f"logs/n/{name}.log"
            await until(lambda log=log: "process ended" in log.read_text())
            assert expected in log.read_text()
    assert not (tmp_path / "new").exists()
