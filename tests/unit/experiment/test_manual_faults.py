from __future__ import annotations

from collections.abc import Awaitable, Callable

import msgspec
import trio

from ha.cluster.cluster import Cluster
from ha.cluster.plan import plan
from ha.concurrency import background
from ha.experiment.manual_faults import PORT, ManualFaults
from ha.history import StepEvent
from ha.spec import Etcd, Fault, NodeGroup, Step, Target, Topology
from ha.world import Address
from ha.world.sim import open_world, simulate

NODE = "etcd-1"
TOPOLOGY = Topology(name="one", nodes=[NodeGroup(role="etcd", count=1)], etcd=Etcd(topology="external"))


def _with_listener(test: Callable[[ManualFaults, Callable[..., Awaitable[bytes]]], Awaitable[None]]) -> None:
    """Run a test with a function that sends one request and returns the whole response."""

    async def main() -> None:
        async with open_world(nodes=[NODE], seed=1) as world, world.client("test") as host, background() as nursery:
            cluster = Cluster(world, plan(TOPOLOGY, {NODE: world.address(NODE)}, cluster_token="t"))
            manual = ManualFaults(cluster, host, trio.current_time)
            nursery.start_soon(manual.serve, await host.net.listen(PORT), TOPOLOGY)

            async def send(request: bytes, token: str = manual.token) -> bytes:
                async with await host.net.dial(Address(host.address, PORT)) as stream:
                    await stream.send_all(f"{token} ".encode() + request + b"\n")
                    return await stream.receive_some()

            await test(manual, send)

    simulate(main, seed=1)


def _fault(name: str, target: str) -> bytes:
    return msgspec.json.encode(Fault(fault=name, target=Target(select=target), at_s=0.0))


def test_listener_rejects_bad_requests() -> None:
    async def test(manual, send) -> None:
        for request in (_fault("kill", "worker-9"), b"detach " + _fault("kill", "worker-9"), b"undo x", b"detach"):
            assert await send(request) == b""
        assert await send(b"detach " + _fault("kill", NODE), token="wrong") == b""
        assert await send(b"undo null", token="wrong") == b""
        assert [await send(b"undo " + index) for index in (b"0", b"-1", b"null")] == [b"null\n", b"null\n", b"[]\n"]
        assert manual.injected == []

    _with_listener(test)


def test_detached_fault_without_evidence_does_not_stay() -> None:
    async def test(manual, send) -> None:
        [event] = msgspec.json.decode(await send(b"detach " + _fault("pause", "etcd-leader")))  # no node has booted
        assert not event["attested"]
        assert manual.injected[0].ended.is_set()

    _with_listener(test)


def test_a_step_is_checked_run_and_reported() -> None:
    async def test(manual, send) -> None:
        seen = []
        manual.on_event = seen.append
        for step in (Step(step="stop"), Step(step="stop", target=Target(select="worker-9"))):
            assert await send(b"step " + msgspec.json.encode(step)) == b""
        begin = await send(b"step " + msgspec.json.encode(Step(step="wait")))  # no node is on, and the client leaves
        assert msgspec.json.decode(begin)["event"] == "step-begin"
        event = await manual.steps(TOPOLOGY).run(Step(step="start", target=Target(select=NODE)))
        assert (event.index, event.outcome) == (1, "ok")
        assert [one.outcome for one in seen if isinstance(one, StepEvent)] == ["interrupted", "ok"]

    _with_listener(test)
