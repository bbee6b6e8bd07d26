"""The unmodified etcdctl changes the members of our store, and prints what it prints for a real etcd."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from random import Random

import pytest
import trio

from ha.model.etcd import member, real_etcd
from ha.world.real.disk import RealDisk
from ha.world.real.host import Log, NoProcesses, RealHost
from tests.e2e.model.etcd.real_etcd import LOOPBACK, etcd_binary, etcd_version, free_ports
from tests.e2e.model.etcd.test_etcdctl import etcdctl

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]
_ID = re.compile(r" *\b[0-9a-f]{12,16}\b")


class Runbook:
    """Grows a cluster of one by a learner, passes the leadership to it, and removes the founder."""

    def __init__(self, directory: Path) -> None:
        addresses = [f"127.0.0.1:{port}" for port in free_ports(4)]
        self.directory = directory
        self.peers, self.clients = dict(zip("ab", addresses, strict=False)), dict(zip("ab", addresses[2:], strict=True))
        self.printed: list[str] = []

    def settings(self, name: str) -> dict[str, object]:
        members = self.peers if name == "b" else {"a": self.peers["a"]}
        state = "existing" if name == "b" else "new"
        return {"name": name, "members": members, "initial_cluster_state": state, "heartbeat_s": 0.1, "election_s": 1.0}

    def ask(self, name: str, command: str, *, until: str = "") -> str:
        """Run etcdctl until it prints a text. Record its last output without ids and addresses."""
        deadline_s = time.monotonic() + 60
        while until not in (output := etcdctl(self.clients[name], *command.split())):
            assert time.monotonic() < deadline_s, f"{command}: {output}"
        lines = re.sub(r"127\.0\.0\.1:\d+", "ADDRESS", _ID.sub(" ID", output)).splitlines()
        self.printed.append("\n".join(sorted(line for line in lines if "ETCD_INITIAL_CLUSTER=" not in line)))
        return output

    def run(self, start: Callable[[str], object]) -> list[str]:
        start("a")
        self.ask("a", "put k v", until="OK")
        founder = self.ask("a", "member list").partition(",")[0]
        self.ask("a", f"member remove {founder}")
        self.ask("a", "member remove 1234")
        self.ask("a", f"member add x --peer-urls http://{self.peers['a']}")
        learner = self.ask("a", f"member add b --learner --peer-urls http://{self.peers['b']}").split()[1]
        self.ask("a", f"member add x --learner --peer-urls http://{self.clients['b']}")
        self.ask("a", f"member promote {learner}")
        self.ask("a", f"member promote {founder}")
        self.ask("a", f"move-leader {learner}")
        self.ask("a", "member list")
        start("b")
        self.ask("a", "member list", until=", b, ")
        self.ask("b", "get k --consistency s", until="k\nv")
        self.ask("a", f"member promote {learner}", until="promoted")
        self.ask("a", f"member update {learner} --peer-urls http://{self.peers['b']}")
        self.ask("a", f"move-leader {learner}", until="transferred")
        self.ask("b", f"member remove {founder}", until="removed")
        self.ask("b", "member list")
        self.ask("b", "get k")
        return self.printed


@contextmanager
def real_member(runbook: Runbook, name: str) -> Iterator[subprocess.Popen[bytes]]:
    config = real_etcd.Config(
        binary=etcd_binary(),
        client_url=runbook.clients[name],
        cluster_token="test",
        snapshot_count=10_000,
        **runbook.settings(name),
    )
    (directory := runbook.directory / name).mkdir(parents=True)
    command = [*real_etcd.arguments(config, etcd_version()), "--unsafe-no-fsync", "--log-level=fatal"]
    with subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL) as process:
        try:
            yield process
        finally:
            process.kill()


async def our_member(runbook: Runbook, name: str) -> None:
    host = RealHost(
        node=name,
        process="etcd",
        address="127.0.0.1",
        subnet="",
        net=LOOPBACK,
        disk=RealDisk(runbook.directory / name),
        processes=NoProcesses(),
        random=Random(name),
        log=Log(2),
    )
    await member.serve(host, member.Config(client_urls=runbook.clients, **runbook.settings(name)))


async def test_etcdctl_replaces_a_member_as_on_the_real_etcd(tmp_path: Path) -> None:
    with ExitStack() as stack:
        real = Runbook(tmp_path / "real")
        expected = await trio.to_thread.run_sync(real.run, lambda name: stack.enter_context(real_member(real, name)))
    ours = Runbook(tmp_path / "ours")
    async with trio.open_nursery() as nursery:
        start = partial(trio.from_thread.run_sync, nursery.start_soon, our_member, ours)
        printed = await trio.to_thread.run_sync(ours.run, start)
        nursery.cancel_scope.cancel()
    assert printed == expected
    assert printed[-2:] == [" ID, started, b, http://ADDRESS, http://ADDRESS, false", "k\nv"]
