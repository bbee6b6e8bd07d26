import socket
import sys
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from importlib.metadata import version
from pathlib import Path
from threading import Thread

import pytest
import trio

from ha.client import Client
from ha.custom.clients import check_client
from ha.custom.clients.classes import ClientClassError, check_class
from ha.custom.clients.messages import Response
from ha.spec.problems import SpecError
from tests.e2e.custom.client_server import PATIENT_S, sessions, system_of

SYNC = """
import os, time, ha.client
print("imported")

class Mine:
    def __init__(self, target):
        self.target = target

    def read(self, key):
        print('{"outcome": "ok", "value": "printed"}')
        if key == "hang":
            time.sleep(600)
        if key == "exit":
            os._exit(3)
        if key == "definite":
            raise ha.client.DefiniteError("no")
        return {"pid": str(os.getpid()), "option": self.target.options["colour"].encode(), "number": 1}[key]

    def write(self, key, value):
        return object()
"""
ASYNC = """
import asyncio, queue, threading, ha.client
jobs = queue.Queue()
threading.Thread(target=lambda: [job() for job in iter(jobs.get, None)], daemon=True).start()

class Mine(ha.client.Client):
    async def connect(self):
        self.loop = asyncio.get_running_loop()

    async def transact(self, steps):
        done = self.loop.create_future()
        jobs.put(lambda: self.loop.call_soon_threadsafe(done.set_result, None))
        await done
        if len(steps) == 1:
            raise ha.client.ConflictError("lost")
        return [[steps[0].element]]
"""


async def test_a_client_is_replaced_after_an_unknown_outcome_and_only_then(tmp_path, ip):
    (tmp_path / "mine.py").write_text(SYNC)
    system = system_of("mine:Mine", here=tmp_path, options={"colour": "red"})
    await trio.to_thread.run_sync(check_client, system, "system.yaml")
    async with sessions(ip, system) as new:
        session = new()
        assert await session.call("read", "option") == Response("ok", "red")
        assert await session.call("write", "key", "value") == Response("ok")
        cases = {"definite": "refused: no", "other": "KeyError", "number": "not int", "exit": "ended", "hang": "0.1 s"}
        for key, error in cases.items():
            pid = (await session.call("read", "pid")).value
            response = await session.call("read", key, timeout_s=0.1 if key == "hang" else None)
            assert response.outcome == ("fail" if key == "definite" else "info")
            assert error in response.error
            assert ((await session.call("read", "pid")).value == pid) == (key == "definite")
        with trio.fail_after(PATIENT_S):
            while await trio.Path("/proc", pid).exists():  # of the call that hangs
                await trio.sleep(0.01)


async def test_an_async_client_keeps_its_loop_and_the_threads_of_its_module(tmp_path, ip):
    (tmp_path / "mine.py").write_text(ASYNC)
    async with sessions(ip, system_of("mine:Mine", here=tmp_path)) as new:
        session = new()
        assert await session.call("transact", [("x", 7), ("x", None)]) == Response("ok", [[7]])
        assert await session.call("transact", [("x", 8)]) == Response("fail", error="conflict: lost")
        assert (await session.call("transact", [("x", 9), ("y", 1)])).outcome == "info"


@pytest.mark.parametrize(
    ("source", "message"),
    [("print('hello'); import absent_library", "absent_library"), ("class Other: ...", "has no class Mine")],
)
def test_a_class_that_cannot_be_imported_is_a_problem_of_the_file(tmp_path, source, message):
    (tmp_path / "mine.py").write_text(source)
    with pytest.raises(SpecError, match=message) as raised:
        check_client(system_of("mine:Mine", here=tmp_path), "system.yaml")
    assert "hello" not in str(raised.value)


@pytest.mark.parametrize(
    ("client", "module", "package"),
    [
        ("zookeeper", "kazoo", "kazoo"),
        ("etcd", "etcd3gw", "etcd3gw"),
        ("redis", "redis", "redis"),
        ("nats", "nats", "nats-py"),
        ("postgresql", "psycopg", "psycopg"),
    ],
)
def test_a_missing_library_is_named_with_its_tested_version_and_our_environment(
    monkeypatch, tmp_path, client, module, package
):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(SpecError) as raised:
        check_client(system_of(client), "system.yaml")
    advice = raised.value.problems[0].allowed
    assert f"{package}=={version(package)}" in advice.replace("[binary]", "")
    assert sys.executable in advice


@pytest.mark.parametrize(
    ("methods", "promise", "message"),
    [
        ({"read": lambda _self, _key: None}, "linearizable", r"write\(key, value\)"),
        ({"add": lambda _self, _element: None}, "durable", r"elements\(\), or read"),
        ({"transact": lambda _self: None}, "serializable", r"transact\(self, steps\)"),
        ({"transact": lambda _self, _steps: None}, "serializable", r"__init__\(self, target\)"),
    ],
)
def test_a_class_needs_the_methods_of_its_promises(methods, promise, message):
    base = object if "__init__" in message else Client
    with pytest.raises(ClientClassError, match=message):
        check_class(type("Mine", (base,), methods), [promise])


@contextmanager
def http_server(ip):
    """Stores values. A key that is a number is the status of the response.

    It has one thread, keeps connections alive unless the client closes them, and sends no Content-Length.
    """
    values = {}

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"

        def do_GET(self):
            key = Path(self.path).name
            self.send_response(int(key) if key.isdecimal() else 200 if key in values else 404)
            self.send_header("Location", "/kv/x")
            if key == "incomplete":
                self.send_header("Content-Length", "2")
            self.end_headers()
            self.wfile.write(values.get(key, b""))

        def do_POST(self):
            values[Path(self.path).name] = self.rfile.read(int(self.headers["Content-Length"]))
            self.do_GET()

    with HTTPServer((ip, 8000), Handler) as server:
        Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            yield
        finally:
            server.shutdown()


async def test_http_takes_only_2xx_and_404_of_a_read_for_a_response(ip):
    async with sessions(ip, system_of("http", port=8000, read="GET /kv/{key}", write="POST /kv/{key}")) as new:
        session = new()
        assert (await session.call("write", "x", "refused")).outcome == "fail"
        with http_server(ip):
            assert await session.call("read", "x") == Response("ok", None)
            assert await session.call("write", "x", "a value\n") == Response("ok")
            assert await session.call("read", "x") == Response("ok", "a value\n")
            for outcome, statuses in {"fail": "307 403 404 429", "info": "303 400 409 500 503"}.items():
                for status in statuses.split():
                    response = await session.call("write", status, "v")
                    assert (response.outcome, response.is_reusable) == (outcome, outcome == "info")
                    assert status in response.error
            assert await session.call("write", "long", "v" * 2**20) == Response("ok")
            assert len((await session.call("read", "long")).value) < 300
            assert (await session.call("write", "incomplete", "v")).outcome == "info"
            assert (await session.call("read", "incomplete")).outcome == "info"
            assert (await session.call("read", "200")).outcome == "info"  # as if the server died before the body


async def test_an_http_call_that_timed_out_is_ended_and_reaches_no_other_call(ip):
    async with sessions(ip, system_of("http", port=8000, read="GET /kv/{key}", write="POST /kv/{key}")) as new:
        session = new()
        await session.connect(60)
        with socket.create_server((ip, 8000)) as silent:
            assert (await session.call("read", "x", timeout_s=0.3)).outcome == "info"
            with silent.accept()[0] as connection, connection.makefile("rb") as stream:
                connection.settimeout(PATIENT_S / 2)  # before the client would give up on its own
                assert stream.read().startswith(b"GET /kv/x")
        with http_server(ip):
            assert await session.call("read", "x") == Response("ok", None)


async def test_an_idle_http_client_does_not_block_a_server_with_one_thread(ip):
    async with sessions(ip, system_of("http", port=8000, read="GET /kv/{key}", write="POST /kv/{key}")) as new:
        with http_server(ip):
            assert await new().call("write", "x", "a") == Response("ok")
            assert await new().call("read", "x") == Response("ok", "a")


async def test_a_client_inherits_every_variable_but_those_of_proxies(tmp_path, ip, monkeypatch):
    proxies = ["http_proxy", "HTTPS_PROXY", "All_Proxy", "grpc_proxy", "SOCKS5_PROXY", "no_proxy"]
    for name in [*proxies, "DATABASE_PROXY"]:
        monkeypatch.setenv(name, "inherited")
    (tmp_path / "mine.py").write_text(f"{SYNC}\nMine.read = lambda self, key: os.environ.get(key)")
    async with sessions(ip, system_of("mine:Mine", here=tmp_path)) as new:
        session = new()
        assert await session.call("read", "DATABASE_PROXY") == Response("ok", "inherited")
        for name in proxies:
            assert await session.call("read", name) == Response("ok", None)
