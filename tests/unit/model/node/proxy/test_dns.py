"""The DNS server. `tests.e2e.clients` asks it through the resolver of the C library."""

from __future__ import annotations

import struct
from random import Random

import pytest
import trio
from dns import message

from ha.model.node.proxy import dns
from ha.model.node.proxy.dns import CNAME, NO_ERROR, NO_SUCH_NAME, PTR, REFUSED, SERVER_FAILURE, SRV, A, encode_name
from ha.world import Address
from tests.unit.model.node.proxy.conftest import Cluster

AAAA = 28
WEB, DB = "web.default.svc.cluster.local", "db.default.svc.cluster.local"
SPECS = {
    "web": {"clusterIP": "127.0.0.9", "ports": [{"name": "http", "port": 80}]},
    "db": {"clusterIP": "None"},
    "inner": {"type": "ExternalName", "externalName": f"{WEB}."},
    "outer": {"type": "ExternalName", "externalName": "example.com"},
    "loop": {"type": "ExternalName", "externalName": "loop.default.svc.cluster.local"},
    "long": {"type": "ExternalName", "externalName": "x" * 64},
}
SLICE = {
    "metadata": {"name": "x", "namespace": "default", "labels": {"kubernetes.io/service-name": "db"}},
    "addressType": "IPv4",
    "ports": [{"name": "sql", "port": 5}],
    "endpoints": [
        {"addresses": [f"1.1.1.{i}"], "hostname": f"db-{i}", "conditions": {"ready": i < 2}} for i in range(3)
    ],
}
ZONE = dns.build_zone([{"metadata": {"name": n, "namespace": "default"}, "spec": s} for n, s in SPECS.items()], [SLICE])


def query(name: str) -> bytes:
    return struct.pack(">6H", 7, 0x100, 1, 0, 0, 0) + encode_name(name) + struct.pack(">2H", A, 1)


@pytest.mark.parametrize(
    ("name", "type_", "code", "answers"),
    [
        (WEB, A, NO_ERROR, [bytes([127, 0, 0, 9])]),
        (WEB, AAAA, NO_ERROR, []),
        (f"_http._tcp.{WEB}", SRV, NO_ERROR, [bytes([0, 0, 0, 100, 0, 80]) + encode_name(WEB)]),
        ("9.0.0.127.in-addr.arpa", PTR, NO_ERROR, [encode_name(WEB)]),
        (DB, A, NO_ERROR, [bytes([1, 1, 1, 0]), bytes([1, 1, 1, 1])]),
        (DB, SRV, NO_ERROR, [bytes([0, 0, 0, 100, 0, 5]) + encode_name(f"db-{i}.{DB}") for i in (0, 1)]),
        (f"db-1.{DB}", A, NO_ERROR, [bytes([1, 1, 1, 1])]),
        (f"db-2.{DB}", A, NO_SUCH_NAME, []),
        ("inner.default.svc.cluster.local", A, NO_ERROR, [encode_name(WEB), bytes([127, 0, 0, 9])]),
        ("inner.default.svc.cluster.local", CNAME, NO_ERROR, [encode_name(WEB)]),
        ("outer.default.svc.cluster.local", A, NO_ERROR, [b"\7example\3com\0"]),
        ("loop.default.svc.cluster.local", A, SERVER_FAILURE, []),
        ("1-2-3-4.default.pod.cluster.local", A, NO_ERROR, [bytes([1, 2, 3, 4])]),
        ("default.svc.cluster.local", A, NO_ERROR, []),
        ("9.0.1.10.in-addr.arpa", PTR, NO_SUCH_NAME, []),
        ("9.0.1.110.in-addr.arpa", PTR, REFUSED, []),
        ("example.com", A, REFUSED, []),
    ],
)
def test_records(name: str, type_: int, code: int, answers: list[bytes]) -> None:
    found, records = dns.look_up(ZONE, name, type_)
    assert (found, [record.data for record in records]) == (code, answers)


def test_a_response_names_the_owner_of_each_record() -> None:
    request = message.make_query("INNER.default.svc.cluster.local", "A", use_edns=0)
    response = message.from_wire(dns.respond(ZONE, request.to_wire(), 512))
    assert request.is_response(response)
    assert list(map(str, response.answer)) == [
        f"INNER.default.svc.cluster.local. 5 IN CNAME {WEB}.",
        f"{WEB}. 5 IN A 127.0.0.9",
    ]


def test_a_large_response_is_truncated() -> None:
    whole = dns.respond(ZONE, query(DB.upper()), 512)
    part = dns.respond(ZONE, query(DB), len(whole) - 1)
    assert [struct.unpack_from(">4H", response) for response in (whole, part)] == [(7, 0x8580, 1, 2), (7, 0x8780, 1, 1)]


def test_damaged_queries_raise_nothing() -> None:
    assert dns.respond(ZONE, query(DB)[:-1], 512)[3] & 0xF == dns.FORMAT_ERROR
    random = Random(1)
    for _ in range(1000):
        damaged = bytearray(query(WEB))
        damaged[random.randrange(len(damaged))] = random.randrange(256)
        assert dns.respond(ZONE, bytes(damaged[: random.randrange(100)]), 512)[:2] in (b"", damaged[:2])


async def test_a_simulated_node_resolves_a_new_service(cluster: Cluster) -> None:
    stream = await cluster.world.host("tester").net.dial(Address(cluster.world.address("n1"), dns.PORT))
    message = len(query(WEB)).to_bytes(2) + query(WEB)
    await stream.send_all(message)
    assert (await stream.receive_some())[5] & 0xF == NO_SUCH_NAME
    cluster.expose()
    await stream.send_all(message[:1])
    await trio.sleep(0.1)
    await stream.send_all(message[1:])
    assert (await stream.receive_some()).endswith(bytes([10, 96, 0, 9]))
