"""The load balancer as its clients see it."""

from __future__ import annotations

from contextlib import suppress

import pytest
import trio

from ha import http
from ha.model.balancer import Config, serve
from ha.world import Stream
from tests.fakes.world import FakeHost, FakeWorld
from tests.unit.model.balancer.cluster import PORT, Cluster, start_cluster


async def wait_state(c: Cluster, name: str, state: str) -> float:
    """Wait until a backend has a state. Returns how long it took, in seconds."""
    start = trio.current_time()
    with trio.fail_after(30):
        while (await c.states())[name] != state:
            await trio.sleep(0.01)
    return trio.current_time() - start


async def test_idle_backends_are_used_round_robin(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", "c")
    assert [await c.get() for _ in range(6)] == ["a", "b", "c", "a", "b", "c"]


async def test_backend_with_the_fewest_connections_is_used(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", "b")
    first = await nursery.start(c.watch)
    for _ in range(4):
        assert await c.get() != first
        await trio.sleep(0.1)  # until the balancer has seen the end of that connection


async def test_refused_connection_is_retried_on_another_backend(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", check_interval_s=10)
    await world.kill("a")
    assert [await c.get() for _ in range(4)] == ["b"] * 4
    statistics = await c.statistics()
    assert statistics.retried >= 1
    assert statistics.refused == 0
    assert statistics.backends["a"].connects_failed >= 1


async def test_refused_connections_count_as_failed_checks(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", check_interval_s=100, fall=3)
    await world.kill("a")
    checks = (await c.statistics()).backends["a"].checks_failed
    async with trio.open_nursery() as nursery:
        for _ in range(6):
            nursery.start_soon(c.get)
    after = await c.statistics()
    assert after.backends["a"].state == "down"
    assert after.backends["a"].checks_failed - checks < 3
    assert "ConnectionRefusedError" in after.transitions[-1].reason


async def test_killed_backend_under_load_is_ejected_before_its_next_check(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", check_interval_s=100)
    await world.kill("a")
    for _ in range(2):
        await c.get()
    assert await wait_state(c, "a", "down") < 0.3


async def test_broken_connections_trigger_a_check(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", "b", check_interval_s=100)
    assert await nursery.start(c.watch) == "a"
    await world.kill("a")
    assert await wait_state(c, "a", "down") < 0.3


async def test_paused_backend_is_ejected_within_interval_and_two_timeouts(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", check_interval_s=0.4, check_timeout_s=0.2)
    await world.signal("a", "pause", process="main")
    assert await wait_state(c, "a", "down") < 0.4 + 2 * 0.2 + 0.1


async def test_ejection_closes_connections_to_that_backend_only(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", "b")
    names = [await nursery.start(c.watch) for _ in range(4)]
    assert sorted(names) == ["a", "a", "b", "b"]
    await world.signal("a", "pause", process="main")
    await wait_state(c, "a", "down")
    await trio.sleep(0.1)
    assert c.ended == ["a", "a"]
    backends = (await c.statistics()).backends
    assert backends["a"].sessions == 0
    assert backends["a"].sessions_shut == 2
    assert backends["b"].sessions == 2


async def test_dial_to_an_ejected_backend_moves_to_another(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", connect_timeout_s=60)
    await world.power_off("a")
    start = trio.current_time()
    assert [await c.get() for _ in range(2)] == ["b", "b"]
    assert trio.current_time() - start < 2


async def test_recovered_backend_is_used_again(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b")
    await world.kill("a")
    await wait_state(c, "a", "down")
    await c.start("a")
    assert await wait_state(c, "a", "up") < 0.4 + 0.1
    assert {await c.get() for _ in range(2)} == {"a", "b"}


async def test_backend_rises_after_enough_successful_checks(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", rise=3)
    await world.kill("a")
    await wait_state(c, "a", "down")
    before = (await c.statistics()).backends["a"].checks_ok
    await c.start("a")
    await wait_state(c, "a", "up")
    assert (await c.statistics()).backends["a"].checks_ok - before == 3


async def test_one_failed_check_does_not_eject(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b", fall=2)
    await world.signal("a", "pause", process="main")
    while (await c.statistics()).backends["a"].checks_failed == 0:
        await trio.sleep(0.01)
    await world.signal("a", "resume", process="main")
    await trio.sleep(2)
    assert (await c.statistics()).transitions[-1].after == "up"
    assert await c.states() == {"a": "up", "b": "up"}


async def test_degraded_backend_is_not_used_while_another_is_up(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", "b")
    assert await nursery.start(c.watch) == "a"
    c.servers["a"].ready = False
    await wait_state(c, "a", "degraded")
    assert [await c.get() for _ in range(4)] == ["b"] * 4
    await trio.sleep(0.1)
    assert c.ended == ["a"]


async def test_degraded_backends_serve_when_none_is_up(world: FakeWorld, nursery: trio.Nursery) -> None:
    """Upstream load balancers eject every API server when etcd loses its quorum."""
    c = await start_cluster(world, "a", "b")
    c.servers["a"].ready = c.servers["b"].ready = False
    await wait_state(c, "a", "degraded")
    await wait_state(c, "b", "degraded")
    assert await nursery.start(c.watch) in {"a", "b"}
    assert {await c.get() for _ in range(4)} == {"a", "b"}
    await trio.sleep(5)
    assert c.ended == []


async def test_degraded_backends_lose_their_clients_when_another_is_up(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", "b")
    c.servers["a"].ready = c.servers["b"].ready = False
    await wait_state(c, "a", "degraded")
    await wait_state(c, "b", "degraded")
    names = {await nursery.start(c.watch) for _ in range(2)}
    assert names == {"a", "b"}
    c.servers["b"].ready = True
    await wait_state(c, "b", "up")
    await trio.sleep(0.1)
    assert c.ended == ["a"]


async def test_backend_that_fails_both_checks_is_down(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b")
    c.servers["a"].ready = c.servers["a"].live = False
    await wait_state(c, "a", "down")


async def test_clients_are_refused_at_once_when_all_backends_are_down(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b")
    for name in ("a", "b"):
        await world.kill(name)
    for name in ("a", "b"):
        await wait_state(c, name, "down")
    start = trio.current_time()
    with pytest.raises(http.ConnectionLost):
        await c.get()
    assert trio.current_time() - start < 0.01
    assert (await c.statistics()).refused == 1


async def test_first_client_does_not_wait_for_a_check(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", check_interval_s=1000, check_timeout_s=1000)
    c.servers["a"].ready = False
    assert await c.get() == "a"


async def serve_echo_after_eof(host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
    """Echo everything after the client has closed its side. This is not HTTP."""

    async def echo(stream: Stream) -> None:
        async with stream:
            received = b"".join([piece async for piece in stream])
            with suppress(trio.BrokenResourceError):
                await stream.send_all(b"<" + received + b">")
                await stream.send_eof()

    listener = await host.net.listen(PORT)
    task_status.started()
    await trio.serve_listeners(echo, [listener])


async def test_half_close_is_relayed(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", serve_backend=serve_echo_after_eof, check_timeout_s=1000)
    async with await c.dial() as stream:
        await stream.send_all(b"some bytes")
        await stream.send_eof()
        assert b"".join([piece async for piece in stream]) == b"<some bytes>"


async def test_idle_connection_never_times_out(world: FakeWorld, nursery: trio.Nursery) -> None:
    c = await start_cluster(world, "a", check_interval_s=3600)
    await nursery.start(c.watch)
    await trio.sleep(3 * 3600)
    assert c.ended == []


async def serve_flood(host: FakeHost, *, task_status: trio.TaskStatus[None]) -> None:
    async def flood(stream: Stream) -> None:
        async with stream:
            with suppress(trio.BrokenResourceError):
                while True:
                    await stream.send_all(bytes(100_000))

    listener = await host.net.listen(PORT)
    task_status.started()
    await trio.serve_listeners(flood, [listener])


async def test_slow_client_slows_the_backend_down(world: FakeWorld) -> None:
    """The windows of two connections and one buffer limit the bytes in flight."""
    c = await start_cluster(world, "a", serve_backend=serve_flood, check_timeout_s=1000)
    async with await c.dial():
        await trio.sleep(10)
        relayed = (await c.statistics()).backends["a"].bytes_out
        await trio.sleep(10)
        assert (await c.statistics()).backends["a"].bytes_out == relayed
        assert relayed < 1_000_000


async def test_bytes_and_sessions_are_counted(world: FakeWorld) -> None:
    c = await start_cluster(world, "a")
    for _ in range(3):
        await c.get()
    await trio.sleep(0.1)  # until the balancer has seen the end of the last connection
    a = (await c.statistics()).backends["a"]
    assert a.sessions_total == 3
    assert a.sessions == 0
    assert a.bytes_in == 3 * len(b"GET / HTTP/1.1\r\nhost: 10.0.0.2:6443\r\n\r\n")
    answer = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\ncontent-length: 1\r\n\r\na"
    assert a.bytes_out == 3 * len(answer)


async def test_metrics_contain_every_backend(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", "b")
    text = (await c.statistics_text("/metrics")).decode()
    assert 'ha_balancer_backend_up{backend="a"} 1' in text
    assert 'ha_balancer_backend_up{backend="b"} 1' in text
    assert await c.statistics_text("/healthz") == b"ok"


async def test_balancer_stops_promptly_with_a_stalled_client(world: FakeWorld) -> None:
    c = await start_cluster(world, "a", serve_backend=serve_flood, check_timeout_s=1000)
    async with await c.dial():
        await trio.sleep(10)
        start = trio.current_time()
        await world.signal("lb", "terminate", process="main")
        assert trio.current_time() - start < 0.1


async def test_malformed_backend_address_is_rejected(world: FakeWorld) -> None:
    with pytest.raises(ValueError, match="not an ip:port"):
        await serve(world.host("x"), Config(backends={"a": "nonsense"}))
