"""Each built-in client against one real server."""

import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import pytest
import trio

from ha.custom.clients.messages import Response
from ha.world import Address
from tests.e2e.custom.client_server import PATIENT_S, running, sessions, system_of
from tests.programs import require, require_package

pytestmark = pytest.mark.program


async def exercise(session, *, has_lists):
    with trio.fail_after(PATIENT_S):  # the server listens before it serves
        while (await session.call("set_up", timeout_s=5)).outcome != "ok" or (
            await session.call("write", "first", "1", timeout_s=5)
        ).outcome != "ok":
            await trio.sleep(0.1)
    assert await session.call("set_up") == Response("ok")
    assert await session.call("read", "x") == Response("ok", None)
    for value in ("a", "b"):
        assert await session.call("write", "x", value) == Response("ok")
        assert await session.call("read", "x") == Response("ok", value)
        assert await session.call("add", value) == Response("ok")
    assert await session.call("add", "a") == Response("ok")
    assert sorted((await session.call("elements")).value) == ["a", "b"]
    if has_lists:
        steps = [("l", None), ("l", 1), ("l", 2), ("m", 1), ("l", None)]
        assert await session.call("transact", steps) == Response("ok", [[], [1, 2]])
        assert await session.call("transact", [("m", 2), ("m", None), ("l", None)]) == Response("ok", [[1, 2], [1, 2]])
    assert await session.call("close") == Response("ok")


async def test_etcd(ip, tmp_path):
    require_package("etcd3gw")
    urls = [f"--{flag}-client-urls=http://{ip}:2379" for flag in ("listen", "advertise")]
    peers = [f"--{flag}=http://{ip}:2380" for flag in ("listen-peer-urls", "initial-advertise-peer-urls")]
    argv = [require("etcd"), f"--data-dir={tmp_path}", *urls, *peers, f"--initial-cluster=default=http://{ip}:2380"]
    async with sessions(ip, system_of("etcd")) as new, running(argv, Address(ip, 2379)):
        await exercise(new(), has_lists=True)


async def test_redis_directly_and_through_sentinel(ip, tmp_path):
    require_package("redis")
    options = ["--bind", ip, "--protected-mode", "no", "--dir", tmp_path]
    (tmp_path / "sentinel.conf").write_text(f"sentinel monitor main {ip} 6379 1\n")
    async with (
        sessions(ip, system_of("redis")) as new,
        running([require("redis-server"), *options], Address(ip, 6379)),
        running([require("redis-server"), tmp_path / "sentinel.conf", "--sentinel", *options], Address(ip, 26379)),
    ):
        await exercise(new(), has_lists=True)
        session = new(system_of("redis", port=26379, options={"sentinel": "main"}))
        assert await session.call("read", "x") == Response("ok", "b")
        for command in (["config", "set", "min-replicas-to-write", "1"], ["replicaof", ip, "1"]):
            await trio.run_process([require("redis-cli"), "-h", ip, *command])
            assert (await session.call("write", "x", "c")).outcome == "fail"
            assert (await session.call("transact", [("l", 3)])).outcome == "fail"


@pytest.fixture
def postgres():
    """Yield the command of a new database, and the options that run it. PostgreSQL refuses to run as root."""
    initdb = require(max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default="initdb"))
    options = {"user": "nobody", "cwd": "/"} if os.getuid() == 0 else {}
    with tempfile.TemporaryDirectory() as data:
        if options:
            shutil.chown(data, "nobody")
        subprocess.run(
            [initdb, "--no-sync", "--no-locale", "-E", "UTF8", "-U", "postgres", data], check=True, **options
        )
        Path(data, "pg_hba.conf").write_text("host all all 127.0.0.0/8 trust\n")
        yield [initdb.with_name("postgres"), "-D", data, "-F", "-k", ""], options


async def test_postgresql(ip, postgres):
    require_package("psycopg")
    import psycopg  # noqa: PLC0415

    argv, options = postgres
    async with (
        sessions(ip, system_of("postgresql", "serializable")) as new,
        running([*argv, "-h", ip], Address(ip, 5432), signal.SIGQUIT, **options),
    ):
        await exercise(new(), has_lists=True)
        session = new()
        with psycopg.connect(host=ip, user="postgres") as other:
            other.execute("UPDATE ha_lists SET elements = elements")
            response = await session.call("transact", [("n", 1), ("l", 3)])
        assert (response.outcome, response.error.partition(":")[0]) == ("fail", "conflict")
        assert await session.call("transact", [("n", None)]) == Response("ok", [[]])


async def test_zookeeper(ip, tmp_path):
    require_package("kazoo")
    require("/usr/share/zookeeper/bin/zkServer.sh")
    config = tmp_path / "zoo.cfg"
    config.write_text(f"dataDir={tmp_path}\nclientPort=2181\nclientPortAddress={ip}\nadmin.enableServer=false\n")
    java = [require("java"), "-XX:TieredStopAtLevel=1", "-Xmx128m", "-cp", "/usr/share/java/zookeeper.jar"]
    async with (
        sessions(ip, system_of("zookeeper", options={"sync": "true"})) as new,
        running([*java, "org.apache.zookeeper.server.ZooKeeperServerMain", config], Address(ip, 2181)),
    ):
        await exercise(new(), has_lists=False)


async def test_nats(ip, tmp_path):
    require_package("nats")
    program = require(shutil.which("nats-server") or "/usr/sbin/nats-server")
    async with (
        sessions(ip, system_of("nats")) as new,
        running([program, "--addr", ip, "--jetstream", "--store_dir", tmp_path], Address(ip, 4222)),
    ):
        await exercise(new(), has_lists=False)
