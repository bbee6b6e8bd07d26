"""The command line and the start of the real etcd."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest
import trio

from ha import http
from ha.model.etcd import real_etcd
from ha.world import Credentials
from tests.fakes.world import FakeWorld
from tests.unit.model.etcd.test_client import respond_ok

CONFIG = real_etcd.Config(
    binary="/opt/etcd",
    name="b",
    members={"a": "127.1.0.10:2380", "b": "127.1.0.11:2380"},
    client_url="127.1.0.11:2379",
    cluster_token="t",
    heartbeat_s=0.01,
    election_s=0.1,
    snapshot_count=500,
)
TLS = Credentials("ca.crt", "member.crt", "member.key")


def test_flags_contain_own_addresses_and_initial_cluster() -> None:
    program, *flags = real_etcd.arguments(CONFIG)
    assert program == "/opt/etcd"
    assert {
        "--name=b",
        "--listen-client-urls=http://127.1.0.11:2379",
        "--advertise-client-urls=http://127.1.0.11:2379",
        "--listen-peer-urls=http://127.1.0.11:2380",
        "--initial-advertise-peer-urls=http://127.1.0.11:2380",
        "--initial-cluster=a=http://127.1.0.10:2380,b=http://127.1.0.11:2380",
        "--initial-cluster-token=t",
    } <= set(flags)


def test_member_behind_a_relay_listens_elsewhere_and_advertises_the_relay() -> None:
    flags = real_etcd.arguments(msgspec.structs.replace(CONFIG, listen_peer="127.1.0.11:12380"))
    assert "--listen-peer-urls=http://127.1.0.11:12380" in flags
    assert "--initial-advertise-peer-urls=http://127.1.0.11:2380" in flags


def test_timings_are_converted_to_milliseconds() -> None:
    flags = real_etcd.arguments(CONFIG)
    assert {"--heartbeat-interval=10", "--election-timeout=100", "--snapshot-count=500", "--data-dir=data"} < set(flags)
    slow = msgspec.structs.replace(CONFIG, heartbeat_s=0.029, election_s=1.0)
    assert {"--heartbeat-interval=29", "--election-timeout=1000"} < set(real_etcd.arguments(slow))


@pytest.mark.parametrize(
    ("version", "progress", "peers"),
    [
        ("3.4.3", None, "experimental-"),
        ("3.4.13", "experimental-", "experimental-"),
        ("3.5.30", "experimental-", "experimental-"),
        ("3.6.0", "", ""),
        ("3.7.0-rc.0", "", ""),
    ],
)
async def test_flags_have_the_names_of_the_version(
    tmp_path: Path, version: str, progress: str | None, peers: str
) -> None:
    binary = tmp_path / "etcd"
    binary.write_text(f"#!/bin/sh\necho 'etcd Version: {version}'\necho 'Go Version: go1.24.1'\n")
    binary.chmod(0o755)
    flags = real_etcd.arguments(msgspec.structs.replace(CONFIG, tls=TLS), await real_etcd.read_version(str(binary)))
    expected = {f"--{peers}peer-skip-client-san-verification=true"}
    if progress is not None:
        expected.add(f"--{progress}watch-progress-notify-interval=1s")
    assert {flag for flag in flags if any(word in flag for word in ("experimental", "progress", "-san-"))} == expected


@pytest.mark.parametrize(("is_new", "serves_s", "starts_s"), [(True, 0.2, 0.2), (True, 60, 1), (False, 60, 0)])
async def test_only_a_new_member_waits_for_the_previous_one(
    autojump_clock: trio.abc.Clock, monkeypatch: pytest.MonkeyPatch, *, is_new: bool, serves_s: float, starts_s: float
) -> None:
    async def read_version(binary: str) -> tuple[int, ...]:
        return 3, 5, 0

    monkeypatch.setattr(real_etcd, "read_version", read_version)
    async with FakeWorld(seed=1) as world, trio.open_nursery() as nursery:

        async def previous_member() -> None:
            await trio.sleep(0.1)
            listener = await world.host("a").net.listen(2380)
            await trio.sleep_until(serves_s)
            await http.serve(listener, respond_ok)

        nursery.start_soon(previous_member)
        host = world.host("b")
        if not is_new:
            host.disk.open("data/member")
        config = msgspec.structs.replace(CONFIG, members={node: f"{world.address(node)}:2380" for node in "ab"})
        with pytest.raises(AssertionError, match=CONFIG.binary):  # a simulation cannot execute it
            await real_etcd.serve(host, config)
        assert trio.current_time() == pytest.approx(starts_s, abs=0.03)
        nursery.cancel_scope.cancel()
