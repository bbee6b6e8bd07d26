"""The election of a virtual IP, on three simulated nodes without a cluster."""

from __future__ import annotations

import msgspec
import pytest
import trio

from ha.check.kubernetes.virtual_ip import split_brains
from ha.history import VirtualIpChange
from ha.history.result import Window
from ha.model.balancer import vrrp
from ha.spec.kubernetes.keepalived import Track
from ha.spec.load import load_topology
from ha.spec.override import override_topology
from ha.world.sim import open_world, simulate
from tests.fakes.virtual_ip import NODES, exercise


@pytest.mark.parametrize("seed", range(3))
def test_address_follows_faults(seed: int) -> None:
    async def main() -> None:
        async with open_world(nodes=NODES, seed=seed) as world:
            await exercise(world)

    simulate(main, seed=seed)


@pytest.mark.parametrize(
    ("kind", "weight", "preempts", "holders"),
    [
        ("healthz", -2, True, "aba"),
        ("healthz", 2, True, "aba"),
        ("healthz", -2, False, "aaa"),
        ("connection", -2, True, "aaa"),
        ("response", 0, False, "abb"),
    ],
)
def test_frozen_balancer_loses_the_address(kind: str, weight: int, holders: str, *, preempts: bool) -> None:
    """`holders`: before the tenth check, after it, and after the repair."""
    track = msgspec.convert({"kind": kind, "interval_s": 3, "timeout_s": 2, "fall": 10, "weight": weight}, Track)
    seen: list[str] = []

    async def main() -> None:
        async with open_world(nodes=["a", "b"], seed=1) as world:

            async def look_after(seconds: float) -> None:
                await trio.sleep(seconds)
                seen.extend([node for node in "ab" if await world.holds_address(node)])

            for node, peer, priority in (("a", "b", 101), ("b", "a", 100)):
                config = vrrp.Config(
                    address=world.virtual_address(),
                    priority=priority,
                    peers=[world.address(peer)],
                    port=8405,
                    tracked_port=8404,
                    api_port=8404,
                    advert_interval_s=1,
                    garp_refresh_s=0,
                    tracks=[track],
                    preempts=preempts,
                )
                await world.boot(node, "server", "tests.fakes.virtual_ip:serve", b"{}")
                await world.boot(node, "virtual-ip", "ha.model.balancer.vrrp:serve", msgspec.json.encode(config))
                await trio.sleep(8)
            await world.signal("a", "pause", process="server")
            await look_after(28)
            await look_after(8)
            await world.signal("a", "resume", process="server")
            await look_after(8)

    simulate(main, seed=1)
    assert "".join(seen) == holders


def test_split_brain_lasts_while_any_two_nodes_hold_the_address() -> None:
    holders = ["a", "ab", "abc", "b", "", "bc"]
    events = [VirtualIpChange(at_s=at_s, holders=list(names)) for at_s, names in enumerate(holders)]
    assert split_brains(events) == [Window(1, 3), Window(5, float("inf"))]


@pytest.mark.parametrize(("name", "engine"), [("stacked-3-vip", "keepalived"), ("stacked-3", "embedded")])
def test_real_programs_include_keepalived_where_it_has_a_place(name: str, engine: str) -> None:
    real = override_topology(load_topology(name), real=True)
    assert real.virtual_ip.engine == engine
    assert override_topology(real, load_balancer="embedded").virtual_ip.engine == "embedded"
