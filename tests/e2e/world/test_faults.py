"""Every fault, injected into a real etcd cluster of five members."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from random import Random

import msgspec
import pytest
import trio

from ha.chaos import Injector
from ha.cluster.cluster import Cluster
from ha.cluster.plan import PROGRAMS, plan
from ha.cluster.view import View
from ha.experiment.worlds import real
from ha.history import Event, FaultEvent
from ha.model.etcd.client import EtcdClient
from ha.model.etcd.errors import EtcdError
from ha.spec import Fault, Target
from ha.spec.faults import INSTANT
from ha.world import Address, Host
from ha.world.real.host import RealHost
from tests.e2e.world.both_worlds import AutoClosingNetwork
from tests.unit.chaos.schedules import SCHEDULES, SHAPE

pytestmark = pytest.mark.e2e

FOR_S = 1.0
ADDITIONAL = {"refuse": [Fault(fault="reset", target=Target(select="etcd-2"), at_s=0.5)]}
"""Faults that another fault needs to have an effect: connections are dialled again only after a reset."""


async def keep_writing(host: Host, members: list[Address]) -> None:
    """Write all the time, so that every fault has an effect."""
    client = EtcdClient(host.net, members, timeout_s=1)
    while True:
        try:
            await client.put(b"key", b"value")
        except EtcdError as error:
            host.log("not written", error=str(error))
        await trio.sleep(0.005)


def shortened(fault: Fault) -> Fault:
    return msgspec.structs.replace(fault, at_s=0.1, for_s=None if fault.fault in INSTANT else FOR_S)


@pytest.mark.timeout(120)
async def test_every_fault_is_attested_and_undone_and_the_store_recovers(tmp_path: Path) -> None:
    wrong: dict[str, list[str | None]] = {}
    opened: list[trio.abc.AsyncResource] = []
    async with real(PROGRAMS, nodes=list(SHAPE.node_roles), directory=tmp_path, seed=1) as world:
        layout = plan(SHAPE, {node: world.address(node) for node in SHAPE.node_roles}, cluster_token="t")
        cluster = Cluster(world, layout)
        events: list[FaultEvent] = []

        def emit(event: Event) -> None:
            if isinstance(event, FaultEvent):
                events.append(event)

        async with world.client("test") as bare, trio.open_nursery() as nursery:
            assert isinstance(bare, RealHost)
            host = replace(bare, net=AutoClosingNetwork(bare.address, None, opened))
            await nursery.start(cluster.supervise)
            await cluster.boot_all()
            await cluster.wait_ready(host, timeout_s=30)
            nursery.start_soon(keep_writing, host, [Address(world.address(node), 2379) for node in layout.members])
            injector = Injector(cluster, View(host, layout), Random(1), emit=emit, now_s=trio.current_time)
            for name in sorted(SCHEDULES):
                events.clear()
                await injector.run([shortened(SCHEDULES[name]), *ADDITIONAL.get(name, [])], load_s=FOR_S + 0.3)
                await cluster.wait_ready(host, timeout_s=30)
                actions = sorted(event.action for event in events if event.fault == name)
                if actions != (["inject"] if name in INSTANT else ["inject", "undo"]):
                    wrong[name] = actions
                elif not all(event.attested and event.evidence for event in events):
                    wrong[name] = [event.error for event in events]
            nursery.cancel_scope.cancel()
        for resource in opened:
            await trio.aclose_forcefully(resource)
    assert wrong == {}
