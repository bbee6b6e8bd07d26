from __future__ import annotations

from types import SimpleNamespace

import trio

from ha.model.node.kubelet import Config
from ha.model.node.kubelet.pods import containers, sandbox_of
from ha.model.node.kubelet.worker import PodWorker
from ha.model.node.runtime import Container
from tests.fakes.world import FakeWorld
from tests.unit.model.node.kubelet.cluster import manifest


async def test_container_may_end_before_its_probes_start(world: FakeWorld) -> None:
    """Found by fuzzing: the kubelet crashed when a container ended at the moment it started."""
    pod = manifest("etcd")
    pod["metadata"]["uid"] = "u"
    runtime = SimpleNamespace(pod_sandbox_ip=lambda _uid: "127.0.0.1")
    worker = PodWorker(
        pod,
        host=world.host("n1"),
        runtime=runtime,
        status_manager=None,
        read=world.host("n1").log,  # type: ignore[arg-type]  # not called
        events=None,
        find_claim=world.host("n1").log,  # type: ignore[arg-type]  # not called
        names=None,
        config=Config(node_name="n1"),
        is_static=True,
    )
    [container] = containers(pod)
    state = worker._new_state("etcd")
    running = Container("c", sandbox_of(pod), "etcd", 0, "etcd", "running")
    async with trio.open_nursery() as nursery:
        await worker._sync_running(container, state, running, nursery)
        worker._stop_probes(state)
    assert state.probe_results is None
