"""The balancer with `upstream`: HAProxy's mechanisms, with the settings of kubeadm's guide."""

from __future__ import annotations

from functools import partial

import pytest
import trio

from ha.model import balancer
from ha.model.balancer import Config, haproxy
from tests.fakes.world import FakeWorld
from tests.unit.model.balancer.cluster import Cluster, start_cluster

_GUIDE = {"upstream": True, "fall": 3, "rise": 2}


async def _start(world: FakeWorld, *names: str) -> Cluster:
    return await start_cluster(world, *names, check_interval_s=2, check_timeout_s=10, connect_timeout_s=5, **_GUIDE)


async def _time_until(cluster: Cluster, name: str, state: str) -> float:
    started_s = trio.current_time()
    with trio.fail_after(60):
        while (await cluster.states())[name] != state:
            await trio.sleep(0.05)
    return trio.current_time() - started_s


async def test_first_start_does_not_wait_for_rise(world: FakeWorld) -> None:
    cluster = await _start(world, "a", "b", "c")
    assert [await cluster.get() for _ in range(4)] == ["a", "b", "c", "a"]


async def test_unready_backend_goes_down_after_three_checks_and_keeps_its_connections(world: FakeWorld) -> None:
    cluster = await _start(world, "a", "b")
    async with trio.open_nursery() as nursery:
        assert await nursery.start(cluster.watch) == "a"
        cluster.servers["a"].ready = False
        assert await _time_until(cluster, "a", "down") == pytest.approx(6, abs=0.2)
        assert {await cluster.get() for _ in range(3)} == {"b"}
        cluster.servers["a"].ready = True
        assert await _time_until(cluster, "a", "up") == pytest.approx(4, abs=0.2)
        assert cluster.ended == []
        nursery.cancel_scope.cancel()


async def test_refused_connection_is_retried_once_and_is_no_failed_check(world: FakeWorld) -> None:
    cluster = await _start(world, "a", "b", "c")
    await world.kill("a")
    await world.kill("b")
    stream = await cluster.dial()
    assert await stream.receive_some(1) == b""
    assert await cluster.get() == "c"
    statistics = await cluster.statistics()
    assert (statistics.refused, statistics.retried) == (1, 1)
    assert set((await cluster.states()).values()) == {"up"}


async def test_restarted_balancer_presumes_backends_up_until_their_first_check(world: FakeWorld) -> None:
    cluster = await _start(world, "a", "b")
    await world.kill("lb")
    await world.kill("b")
    backends = {name: f"{world.address(name)}:6443" for name in "ab"}
    config = Config(backends=backends, upstream=True, check_interval_s=2, fall=3, rise=2)
    await world.start("lb", partial(balancer.serve, config=config))
    assert await _time_until(cluster, "b", "down") == pytest.approx(1, abs=0.2)


def test_haproxy_has_no_hardened_setting() -> None:
    config = Config(backends={"a": "10.0.0.1:6443"}, upstream=True, check_interval_s=2, fall=3, rise=2)
    lines = [line.strip() for line in haproxy.configuration(config, "127.0.0.9", "127.1.9.0/24").splitlines()]
    assert "default-server inter 2000ms fastinter 2000ms downinter 2000ms fall 3 rise 2" in lines
    assert {"retries 1", "option redispatch", "balance roundrobin"} <= set(lines)
