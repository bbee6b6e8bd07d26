"""Nodes in network namespaces: their addresses, their power and their connections, and machines that refuse them."""

from __future__ import annotations

import errno
import json
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from ha.world.disturbances import Cut
from ha.world.real.namespaces import connections
from ha.world.real.namespaces.fabric import Fabric
from ha.world.real.namespaces.probe import probe
from tests.e2e.world.in_fabric import (
    AB,
    ADDRESSES,
    BA,
    TIMEOUT_S,
    connect,
    in_fabric,
    listen,
    make_socket,
    require_namespaces,
    waiting,
)


@in_fabric
def test_a_node_has_its_addresses_and_no_way_out(fabric: Fabric) -> None:
    _, accepted = connect(fabric, "a", listen(fabric, "b", "10.7.2.77"))
    assert accepted.getpeername()[0] == ADDRESSES["a"]
    for node, listener in {node: listen(fabric, node, "10.7.192.1") for node in "ab"}.items():
        assert connect(fabric, node, listener)[1].getpeername()[0] == ADDRESSES[node], "each node serves itself"
    assert {name for _, name in socket.if_nameindex()} >= {"bridge", "inlet"}
    assert Path("/proc/net/route").read_text().splitlines()[1:] == [], "the hub has no route"
    with pytest.raises(ValueError, match="exists"):
        fabric.add("d", "10.7.1.1")

    fabric.join("c")
    assert socket.gethostname() == "c"
    routes = [line.split() for line in Path("/proc/net/route").read_text().splitlines()[1:]]
    assert {(device, socket.inet_ntoa(int(to, 16).to_bytes(4, sys.byteorder))) for device, to, *_ in routes} == {
        ("eth0", "10.7.0.0"),
        ("eth0", "10.7.1.0"),
        ("eth0", "10.7.2.0"),
    }


@in_fabric
def test_a_node_without_power_is_silent_and_returns_without_its_connections(fabric: Fabric) -> None:
    listener = listen(fabric, "b")
    idle, idle_accepted = connect(fabric, "a", listener)
    busy, busy_accepted = connect(fabric, "a", listener)
    busy.send(b"unread, so that closing sends a RST")
    busy_accepted.recv(1)
    fabric.power_off("b")
    for sock in (idle_accepted, busy_accepted, listener):
        sock.close()
    dialling = make_socket(fabric, "a")
    dialling.setblocking(False)
    assert dialling.connect_ex((ADDRESSES["b"], 80)) == errno.EINPROGRESS
    assert waiting(fabric, idle) == waiting(fabric, busy) == waiting(fabric, dialling) == []
    with pytest.raises(OSError, match="no power"):
        fabric.socket("b")
    fabric.add("d", "10.7.0.13")

    fabric.power_on("b")
    idle.send(b"still there?")
    with pytest.raises(ConnectionResetError):
        idle.recv(1)
    assert connect(fabric, "d", listen(fabric, "b", "10.7.2.1"))[1].getpeername()[0] == "10.7.0.13"
    assert fabric.switch.overflow() == 0


@in_fabric
def test_sixty_nodes_all_reach_each_other(fabric: Fabric) -> None:
    """They need more ARP entries than the kernel lets expire."""
    addresses = ADDRESSES | {f"n{i}": f"10.7.0.{20 + i}" for i in range(57)}
    sockets = []
    for node, address in addresses.items():
        if node not in fabric:
            fabric.add(node, address)
        sockets.append(make_socket(fabric, node, socket.SOCK_DGRAM))
        sockets[-1].bind((address, 7))
    for receiver in sockets:
        for sender in sockets:
            sender.sendto(b".", receiver.getsockname())
        assert {receiver.recvfrom(1)[1][0] for _ in sockets} == set(addresses.values())


def check_reset(fabric: Fabric) -> None:
    listener = listen(fabric, "b", "10.7.2.9")
    broken = [*connect(fabric, "a", listener), *connect(fabric, "a", listener)]
    spared = [connect(fabric, "c", listener), connect(fabric, "b", listen(fabric, "a"))]
    fabric.switch.set_disturbances({1: Cut(AB + BA)})  # so that neither end can tell the other
    assert fabric.count_connections(AB) == 3
    assert fabric.reset(AB) == 2
    for sock in broken:
        with pytest.raises((ConnectionAbortedError, ConnectionResetError)):
            sock.recv(1)
    fabric.switch.set_disturbances({})
    for dialled, accepted in spared:
        dialled.send(b".")
        assert accepted.recv(1) == b"."
    assert fabric.reset(AB) == 0

    # Go and Java listen like this.
    with fabric.inside("c"):
        listener = socket.create_server(("", 80), family=socket.AF_INET6, dualstack_ipv6=True)
    dialled = make_socket(fabric, "a")
    dialled.connect((ADDRESSES["c"], 80))
    accepted, _ = listener.accept()
    accepted.settimeout(TIMEOUT_S)
    fabric.switch.set_disturbances({2: Cut((("a", "c"),))})
    assert (fabric.reset([("c", "a")]), fabric.reset([("a", "c")])) == (0, 1)
    with pytest.raises((ConnectionAbortedError, ConnectionResetError)):
        accepted.recv(1)


@in_fabric
def test_reset_breaks_both_ends_of_what_was_dialled_over_a_link(fabric: Fabric) -> None:
    check_reset(fabric)


@in_fabric
def test_reset_works_on_a_kernel_that_cannot_destroy_sockets(fabric: Fabric) -> None:
    def refuse(ends: object) -> None:
        raise OSError(errno.EOPNOTSUPP, "as without CONFIG_INET_DIAG_DESTROY")

    connections._destroy = refuse
    check_reset(fabric)


def test_the_probe_passes_on_this_machine() -> None:
    require_namespaces()
    assert probe() is None


@pytest.mark.parametrize(("limit", "count"), [("user", 0), ("net", 3)])
def test_doctor_warns_of_a_refusal_with_the_command_that_lifts_it(limit: str, count: int, tmp_path: Path) -> None:
    """The limit is that of a user namespace of this test. With 3, the second node exceeds it."""
    require_namespaces()
    code = (
        "import pathlib, sys; from ha.world.real.namespaces import syscalls; syscalls._enter_user_namespace();"
        f"pathlib.Path('/proc/sys/user/max_{limit}_namespaces').write_text('{count}');"
        "from ha.cli.main import main; sys.exit(main(['doctor', '--json']))"
    )
    done = subprocess.run([sys.executable, "-c", code], cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    (finding,) = (one for one in json.loads(done.stdout)["findings"] if one["what"] == "network namespaces")
    assert finding["grade"] == "warning"
    assert f"create a {limit}" in finding["found"]
    assert f"user.max_{limit}_namespaces=" in finding["advice"]
