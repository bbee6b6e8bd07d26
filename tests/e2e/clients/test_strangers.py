"""Only the owner of a cluster can read or change it."""

from __future__ import annotations

import json
import select
import socket
import sys
from pathlib import Path

import pytest

from ha.world import Address
from ha.world.real.network import actual_port
from tests.e2e.clients.conftest import state_of
from tests.strangers import socket_of_stranger
from tests.unit.model.node.proxy.test_dns import query

pytestmark = pytest.mark.e2e

LISTEN = "0A"


def assert_every_port_refuses_other_users(kubeconfig: Path) -> None:
    """Find all listeners of the nodes and the keeper. Each must close a stranger's connection without reading it."""
    state, ports = state_of(kubeconfig), set()
    ips = {Address.parse(state["chaos"]).ip, *(node["address"] for node in state["nodes"])}
    for fields in map(str.split, Path("/proc/net/tcp").read_text().splitlines()[1:]):
        ip, port = (int(number, 16) for number in fields[1].split(":"))
        address = Address(socket.inet_ntoa(ip.to_bytes(4, sys.byteorder)), port)
        if fields[3] == LISTEN and address.ip in ips:
            with socket_of_stranger() as stranger, socket.create_connection(address, timeout=10) as owner:
                stranger.connect(address)
                assert stranger.recv(1) == b"", address
                assert select.select([owner], [], [], 0)[0] == [], address
            ports.add(port)
    assert ports >= {actual_port(53), 2379, 2380, 6443, 7070, 7071, 8404, 10249, 10250}


def test_a_fault_needs_the_token(kubeconfig: Path) -> None:
    state = state_of(kubeconfig)
    target = {"select": "control-plane-1", "component": "kube-scheduler"}
    fault = json.dumps({"fault": "pause", "at": 0, "target": target})  # it ends with the connection
    for prefix, is_injected in (("", False), ("wrong ", False), (f"{state['token']} ", True)):
        with socket.create_connection(Address.parse(state["chaos"]), timeout=10) as keeper:
            keeper.sendall(f"{prefix}{fault}\n".encode())
            assert bool(keeper.recv(1)) == is_injected


def test_dns_ignores_datagrams_of_other_users(kubeconfig: Path) -> None:
    server = Address(state_of(kubeconfig)["nodes"][0]["address"], actual_port(53))
    with socket_of_stranger(socket.SOCK_DGRAM) as stranger, socket.socket(type=socket.SOCK_DGRAM) as owner:
        owner.settimeout(10)
        for client in (stranger, owner):
            client.connect(server)
            client.send(query("kubernetes.default.svc.cluster.local"))
        assert owner.recv(512)
        assert select.select([stranger], [], [], 0)[0] == []
