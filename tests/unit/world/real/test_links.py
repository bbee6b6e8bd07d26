"""What disturbances do to frames, in virtual time."""

from __future__ import annotations

import pytest

from ha.world.disturbances import Bandwidth, Cut, Delay, LinkDisturbance, PacketLoss
from ha.world.real.namespaces.links import Links

LINK = ("a", "b")
AB = (LINK,)


def frame(number: int = 0, kind: bytes = b"\x08\x00") -> bytes:
    """1,000 bytes on the wire."""
    return bytes(22) + kind + number.to_bytes(986, "big")


def disturbed(active: dict[int, LinkDisturbance], seed: int = 1) -> tuple[Links, list[bytes]]:
    delivered: list[bytes] = []
    links = Links(lambda _, data: delivered.append(data), seed)
    links.set_disturbances(active, 0.0, 0)
    return links, delivered


def test_a_frame_waits_for_the_slowest_bandwidth_and_then_for_every_delay() -> None:
    links, _ = disturbed({1: Bandwidth(AB, 1000), 2: Bandwidth(AB, 4000), 3: Delay(AB, 0.25), 4: Delay(AB, 0.5)})
    links.carry(LINK, frame(), 10.0)
    links.carry(LINK, frame(), 10.0)
    assert [links.release(now) for now in (10.0, 11.75, 12.75)] == [11.75, 12.75, None]


def test_lifting_one_delay_leaves_the_other() -> None:
    links, _ = disturbed({1: Delay(AB, 100), 2: Delay(AB, 2)})
    links.carry(LINK, frame(), 10.0)
    links.set_disturbances({2: Delay(AB, 2)}, 11.0, 0)
    assert links.release(11.0) == 12.0


def test_a_cut_drops_the_frames_that_a_delay_holds() -> None:
    links, delivered = disturbed({1: Delay(AB, 1)})
    links.carry(LINK, frame(), 0.0)
    links.set_disturbances({1: Delay(AB, 1), 2: Cut(AB)}, 0.5, 0)
    assert links.release(1.0) is None
    assert (delivered, links.effects(0)[2].total("dropped")) == ([], 1)


def test_losses_are_independent_and_follow_the_seed() -> None:
    def survivors(seed: int) -> list[bytes]:
        links, delivered = disturbed({1: PacketLoss(AB, 0.5), 2: PacketLoss(AB, 0.5)}, seed)
        for number in range(2000):
            links.carry(LINK, frame(number), 0.0)
        return delivered

    assert survivors(1) == survivors(1) != survivors(2)
    assert len(survivors(1)) == pytest.approx(500, abs=70)


@pytest.mark.parametrize(("disturbance", "arrives"), [(PacketLoss(AB, 1.0), True), (Cut(AB), False)])
def test_a_loss_spares_arp_and_a_cut_does_not(disturbance: LinkDisturbance, *, arrives: bool) -> None:
    links, delivered = disturbed({1: disturbance})
    links.carry(LINK, frame(kind=b"\x08\x06"), 0.0)
    assert bool(delivered) == arrives
