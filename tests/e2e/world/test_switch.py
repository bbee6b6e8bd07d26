"""Real packets under each disturbance. The counts of the switch must equal those of the receiver."""

from __future__ import annotations

import os
import select
import signal
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random

import pytest

from ha.world.disturbances import Bandwidth, Cut, Delay, PacketLoss, Refuse
from ha.world.real.namespaces.fabric import Fabric
from ha.world.real.namespaces.links import Effects
from ha.world.real.namespaces.switch import RING_FRAMES, SwitchError
from tests.e2e.world.in_fabric import AB, BA, TIMEOUT_S, connect, datagram_pair, in_fabric, listen, make_socket, waiting

NUMBERS = [b"%d" % i for i in range(100)]


def send_numbers(sock: socket.socket) -> None:
    for number in NUMBERS:
        sock.send(number)


def transfer(sender: socket.socket, receiver: socket.socket, size: int) -> None:
    data, received = Random(1).randbytes(size), b""
    with ThreadPoolExecutor(1) as pool:
        sent = pool.submit(sender.sendall, data)
        while len(received) < size:
            received += receiver.recv(size)
    sent.result()
    is_intact = received == data
    assert is_intact


def segments_received(sock: socket.socket) -> int:
    """``tcpi_segs_in``."""
    return int(struct.unpack_from("I", sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 144), 140)[0])


@in_fabric
def test_a_cut_drops_one_direction_of_one_link_until_every_cut_is_lifted(fabric: Fabric) -> None:
    a, b = datagram_pair(fabric, "a", "b")
    c, b_from_c = datagram_pair(fabric, "c", "b")
    fabric.switch.set_disturbances({1: Cut(AB), 2: Cut(AB)})
    for sender in (a, b, c):
        send_numbers(sender)
    assert [waiting(fabric, receiver) for receiver in (b, a, b_from_c)] == [[], NUMBERS, NUMBERS]
    assert fabric.switch.set_disturbances({2: Cut(AB)}) == {1: Effects({("a", "b"): {"dropped": 100}}, overflow=0)}
    send_numbers(a)
    assert fabric.switch.set_disturbances({})[2].total("dropped") == 200
    os.kill(fabric.switch.pid, signal.SIGSTOP)  # a healthy link does not need it
    a.send(b"healed")
    assert b.recv(100) == b"healed"


@in_fabric
def test_tcp_delivers_after_a_cut_what_was_sent_during_it(fabric: Fabric) -> None:
    a, b = connect(fabric, "a", listen(fabric, "b", "10.7.2.5"))
    fabric.switch.set_disturbances({1: Cut(AB + BA)})
    a.send(b"late")
    assert waiting(fabric, b) == []
    assert fabric.switch.set_disturbances({})[1].total("dropped") >= 1
    assert b.recv(100) == b"late"


@in_fabric
def test_delays_add_up_keep_the_order_and_release_their_frames_when_lifted(fabric: Fabric) -> None:
    a, b = datagram_pair(fabric, "a", "b")
    short = {1: Delay(AB, 0.05, jitter_s=0.05), 2: Delay(AB, 0.1)}
    fabric.switch.set_disturbances(short)
    sent = time.monotonic()
    send_numbers(a)
    assert b.recv(100) == NUMBERS[0]
    assert time.monotonic() - sent >= 0.15
    assert [b.recv(100) for _ in NUMBERS[1:]] == NUMBERS[1:]
    fabric.switch.set_disturbances(short | {3: Delay(AB, 3600)})
    send_numbers(a)
    assert waiting(fabric, b) == []
    lifted = fabric.switch.set_disturbances({})
    assert waiting(fabric, b) == NUMBERS
    assert [lifted[number].total("delayed") for number in (1, 2, 3)] == [200, 200, 100]


@in_fabric
def test_a_loss_drops_its_share_of_the_packets_on_the_wire(fabric: Fabric) -> None:
    a, b = datagram_pair(fabric, "a", "b")
    fabric.switch.set_disturbances({1: PacketLoss(AB, 0.3)})
    received = 0
    for _ in range(20):
        send_numbers(a)
        received += len(waiting(fabric, b))
    assert fabric.switch.set_disturbances({})[1].links == {("a", "b"): {"passed": received, "dropped": 2000 - received}}
    assert 1300 < received < 1500

    a, b = connect(fabric, "a", listen(fabric, "b"))
    before = segments_received(b)
    fabric.switch.set_disturbances({2: PacketLoss(AB, 0.02)})
    transfer(a, b, 3_000_000)
    effects = fabric.switch.set_disturbances({})[2]
    assert effects.total("passed") >= 3_000_000 / 1460, "a frame is one packet, not 64 KiB"
    assert effects.total("passed") == segments_received(b) - before
    assert 20 < effects.total("dropped") < 70
    assert effects.overflow == 0


@in_fabric
def test_the_lowest_bandwidth_limits_a_link(fabric: Fabric) -> None:
    a, b = connect(fabric, "a", listen(fabric, "b"))
    fabric.switch.set_disturbances({1: Bandwidth(AB, 1e6), 2: Bandwidth(AB, 1e9)})
    started = time.monotonic()
    transfer(a, b, 200_000)
    assert time.monotonic() - started >= 0.2

    a, b = datagram_pair(fabric, "a", "b")
    fabric.switch.set_disturbances({3: Bandwidth(AB, 1)})
    for _ in range(100):
        a.send(bytes(1400))
    effects = fabric.switch.set_disturbances({})[3]
    assert len(waiting(fabric, b)) == effects.total("delayed") == 100 - effects.total("dropped") == 46, "64 KiB wait"


@in_fabric
def test_a_refusal_answers_like_a_closed_port_and_spares_what_is_open(fabric: Fabric) -> None:
    listener = listen(fabric, "b")
    dialled, accepted = connect(fabric, "a", listener)
    fabric.switch.set_disturbances({1: Refuse(AB)})
    with pytest.raises(ConnectionRefusedError):
        make_socket(fabric, "a").connect(listener.getsockname())
    a, b = datagram_pair(fabric, "a", "b")
    a.send(b"odd")
    with pytest.raises(ConnectionRefusedError):
        a.recv(100)
    assert waiting(fabric, b) == []
    b.send(b"question")
    assert a.recv(100) == b"question"
    a.send(b"answer")
    assert b.recv(100) == b"answer"
    transfer(dialled, accepted, 10_000)
    transfer(*connect(fabric, "b", listen(fabric, "a")), 10_000)
    assert fabric.switch.set_disturbances({})[1].total("refused") == 2


@in_fabric
def test_frames_that_the_switch_loses_are_overflow_of_the_disturbances_in_force(fabric: Fabric) -> None:
    a, _b = datagram_pair(fabric, "a", "b")
    fabric.switch.set_disturbances({1: Cut(AB)})
    os.kill(fabric.switch.pid, signal.SIGSTOP)
    os.waitpid(fabric.switch.pid, os.WUNTRACED)
    for _ in range(RING_FRAMES + 123):
        a.send(b".")
    os.kill(fabric.switch.pid, signal.SIGCONT)
    lifted = fabric.switch.set_disturbances({2: Cut(AB)})
    assert lifted == {1: Effects({("a", "b"): {"dropped": RING_FRAMES}}, overflow=123)}
    assert (fabric.switch.effects()[2].overflow, fabric.switch.overflow()) == (0, 123)

    assert select.select([fabric.switch], [], [], 0)[0] == []
    os.kill(fabric.switch.pid, signal.SIGKILL)
    assert select.select([fabric.switch], [], [], TIMEOUT_S)[0] == [fabric.switch]
    with pytest.raises(SwitchError):
        fabric.switch.overflow()
