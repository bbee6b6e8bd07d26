"""Who may see the page, and who may break the cluster."""

from __future__ import annotations

from pathlib import Path
from typing import cast

import msgspec
import pytest
import trio

from ha.experiment.manual_faults import ManualFaults
from ha.http import Request, Response
from ha.live.server import Server
from ha.spec import Fault, Target
from tests.unit.live.sample import observed, stacked

HOST = "127.0.0.9:7071"
OWNER = {"host": HOST, "authorization": "Bearer secret"}
KILL = msgspec.json.encode(Fault(fault="kill", target=Target(select="worker-1"), at_s=0.0))


class Faults:
    """Records what would be injected."""

    def __init__(self) -> None:
        self.found: list[Fault] = []

    async def run(self, fault: Fault) -> None:
        self.found.append(fault)

    def steps(self, _: object) -> Faults:
        return self


def _server(faults: Faults, *, owned: bool = True) -> Server:
    return Server(
        stacked(),
        observed(1.0),
        title="stacked-3",
        logs=Path("/nonexistent"),
        now_s=lambda: 1.0,
        wall_clock=lambda: 1.7e9,
        faults=cast(ManualFaults, faults) if owned else None,
        token="secret" if owned else None,
    )


async def send(request: Request, *, owned: bool = True) -> tuple[int, list[Fault]]:
    faults = Faults()
    server = _server(faults, owned=owned)
    async with trio.open_nursery() as server._nursery:
        response = await server._handle(request)
    assert isinstance(response, Response)
    return response.status, faults.found


async def test_a_double_click_runs_one_step() -> None:
    server, click = _server(Faults()), Request("POST", "/steps", OWNER, b'{"step": "compact"}')
    for _ in range(2):
        async with trio.open_nursery() as server._nursery:
            assert [(await server._handle(click)).status for _ in range(2)] == [202, 409]


async def test_owner_injects_a_fault() -> None:
    status, found = await send(Request("POST", "/faults", OWNER | {"origin": f"http://{HOST}"}, KILL))
    assert (status, [fault.fault for fault in found]) == (202, ["kill"])


@pytest.mark.parametrize(
    "headers",
    [
        {"host": HOST},
        {"host": HOST, "authorization": "Bearer wrong"},
        {"host": HOST, "authorization": "Bearer "},
        OWNER | {"origin": "http://example.com"},
        OWNER | {"origin": "null"},
        OWNER | {"host": "example.com:7071"},
        OWNER | {"host": "127.0.0.1.example.com"},
    ],
)
async def test_others_inject_none(headers: dict[str, str]) -> None:
    assert await send(Request("POST", "/faults", headers, KILL)) == (403, [])


@pytest.mark.parametrize("body", [b"", b"{}", KILL.replace(b"worker-1", b"worker-9"), KILL.replace(b"kill", b"delay")])
async def test_impossible_fault_is_rejected(body: bytes) -> None:
    assert await send(Request("POST", "/faults", OWNER, body)) == (400, [])


async def test_page_of_a_run_has_no_faults() -> None:
    assert await send(Request("POST", "/faults", OWNER, KILL), owned=False) == (404, [])


@pytest.mark.parametrize(
    ("host", "status"),
    [
        (HOST, 200),
        ("localhost:8080", 200),
        ("[::1]:7071", 200),
        ("example.com", 403),
        ("10.0.0.1:7071", 403),
        ("", 403),
    ],
)
async def test_only_loopback_names_see_the_page(host: str, status: int) -> None:
    """Another name may be that of a foreign page which resolves to this machine (DNS rebinding)."""
    assert (await send(Request("GET", "/", {"host": host})))[0] == status


@pytest.mark.parametrize("node", ["..", "worker-9", ""])
async def test_panel_reads_only_logs_of_known_components(node: str) -> None:
    assert (await send(Request("GET", f"/panel?node={node}&component=etcd", {"host": HOST})))[0] == 404


@pytest.mark.parametrize(
    ("path", "use", "status"), [("/", "document", 200), ("/", "iframe", 403), ("/events", "image", 403)]
)
async def test_foreign_page_may_only_link_to_the_page(path: str, use: str, status: int) -> None:
    headers = {"host": HOST, "sec-fetch-site": "cross-site", "sec-fetch-dest": use}
    assert (await send(Request("GET", path, headers)))[0] == status
