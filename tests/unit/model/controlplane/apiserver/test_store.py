import pytest
import trio

from ha.model.controlplane.apiserver import store
from ha.model.etcd.machine import EtcdMachine
from tests.fakes.apiserver import CONFIGMAPS, api_server, configmap
from tests.fakes.world import FakeWorld


async def test_one_server_compacts_per_interval_and_keeps_one_interval_of_history(world: FakeWorld) -> None:
    machine = EtcdMachine()
    async with (
        api_server(world, machine=machine, node="cp-1", compaction_interval_s=300.0, store_probe_period_s=60) as one,
        api_server(world, machine=machine, node="cp-2", compaction_interval_s=300.0, store_probe_period_s=60),
    ):
        current = []
        for turn in range(4):
            made = await one.post(CONFIGMAPS, configmap(f"c-{turn}"))
            current.append(int(made["metadata"]["resourceVersion"]))
            await trio.sleep(300)
        [key] = (await one.etcd.range(b"compact_rev_key")).kvs
        assert 3 <= key.version <= 5, "about once per interval, not once per server"
        compacted = machine.store.compact_revision
        assert current[1] <= compacted < current[3], "the history of the last interval is kept"
        exact = f"{CONFIGMAPS}?resourceVersionMatch=Exact&resourceVersion="
        assert len((await one.get(f"{exact}{current[3]}"))["items"]) == 4
        await one.get(f"{exact}{current[0]}", expect=410)


async def test_compaction_continues_after_a_failed_turn(world: FakeWorld) -> None:
    async with api_server(world, compaction_interval_s=100.0, store_probe_period_s=10) as api:
        await trio.sleep(150)
        api.etcd.unavailable = True
        await trio.sleep(100)
        api.etcd.unavailable = False
        await trio.sleep(200)
        assert api.etcd.machine.store.compact_revision > 0
        assert any("compact" in message for _, _, _, message, _ in world.logs)


async def test_large_writes_end_the_interval_early(world: FakeWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(store, "COMPACTION_BYTES", 100_000)
    async with api_server(world) as api:
        await api.post(CONFIGMAPS, configmap("a"))
        for number in range(50):
            await api.put(f"{CONFIGMAPS}/a", configmap("a", text=f"{number:20000}"))
        assert api.etcd.machine.store.size_bytes < 300_000
