"""Pods from the API: start, restart, status, probes and deletion."""

from __future__ import annotations

from itertools import pairwise

import pytest
import trio

from ha.http import Request
from ha.model.kube import errors
from ha.model.kube.kinds import POD
from tests.unit.model.node.kubelet.cluster import Cluster, conditions, pod


async def test_bound_pod_runs_and_reports_its_status(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    cluster.add_pod("elsewhere", node="n2")
    await trio.sleep(1)
    assert cluster.processes("n1") == ["default_web_c"]
    shown = cluster.pod("web")
    assert (shown["status"]["phase"], shown["status"]["hostIP"]) == ("Running", cluster.world.address("n1"))
    assert conditions(shown) == {
        "PodReadyToStartContainers": "True",
        "Initialized": "True",
        "Ready": "True",
        "ContainersReady": "True",
        "PodScheduled": "True",
    }
    assert "running" in cluster.container("web")["state"]


async def test_deleted_pod_is_stopped_and_its_deletion_confirmed(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    await cluster.delete("web")
    await trio.sleep(1)
    assert cluster.processes("n1") == []
    assert cluster.api.find(POD, "web", "default") is None


async def test_container_is_killed_after_its_grace_period(cluster: Cluster) -> None:
    cluster.stubborn_s = 1000
    ended = cluster.world.exits()
    await cluster.boot("n1")
    cluster.add_pod("web", image="stubborn")
    await trio.sleep(1)
    signals: list[tuple[float, str]] = []

    async def signal(name: str, signal: str) -> None:
        await trio.lowlevel.checkpoint()
        signals.append((trio.current_time() - began, signal))
        if signal == "kill":
            cluster.world.end(cluster.world._processes["n1", name], code=None, power_lost=False)

    kubelet_host = cluster.world._processes["n1", "kubelet"].host
    kubelet_host.processes.signal = signal
    began = trio.current_time()
    await cluster.delete("web", grace_s=7)
    await trio.sleep(20)
    assert [s for _, s in signals] == ["terminate", "kill"]
    assert signals[1][0] - signals[0][0] == pytest.approx(7, abs=0.1)
    assert cluster.api.find(POD, "web", "default") is None
    assert ended.statistics().current_buffer_used >= 1


async def test_force_deleted_pod_is_stopped(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    cluster.api.remove(POD, "web", "default")
    await trio.sleep(1)
    assert cluster.processes("n1") == []


async def test_containers_are_restarted_during_an_api_outage(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    await cluster.world.kill("api")
    await trio.sleep(200)
    await cluster.world.kill("n1", "default_web_c")
    await trio.sleep(1)
    assert cluster.processes("n1") == ["default_web_c"]
    await cluster.world.start("api", cluster.api.serve)
    await trio.sleep(5)
    assert cluster.container("web")["restartCount"] == 1, "the restart is reported later"


async def test_pods_deleted_during_a_partition_stop_when_it_heals(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("evicted")
    cluster.add_pod("forced")
    await trio.sleep(1)
    cluster.world.partition(["n1"], ["api"])
    await trio.sleep(5)
    await cluster.delete("evicted")
    cluster.api.remove(POD, "forced", "default")
    await trio.sleep(300)
    assert cluster.processes("n1") == ["default_evicted_c", "default_forced_c"]
    cluster.world.heal()
    await trio.sleep(60)
    assert cluster.processes("n1") == []
    assert cluster.api.list(POD) == []


async def test_pods_deleted_while_the_kubelet_was_down_are_stopped(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("gone")
    cluster.add_pod("going")
    await trio.sleep(1)
    await cluster.world.kill("n1", "kubelet")
    cluster.api.remove(POD, "gone", "default")
    await cluster.delete("going")
    await cluster.boot("n1")
    await trio.sleep(5)
    assert cluster.processes("n1") == []
    assert cluster.api.list(POD) == []


async def test_pod_restarts_after_a_reboot_and_counts_the_restart(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    await cluster.world.power_off("n1")
    await trio.sleep(10)
    await cluster.boot("n1")
    await trio.sleep(5)
    assert cluster.processes("n1") == ["default_web_c"]
    assert cluster.container("web")["restartCount"] == 1


async def test_back_off_doubles_with_every_crash(cluster: Cluster) -> None:
    cluster.crash_after_s = 1.0
    await cluster.boot("n1", container_backoff_s=10, container_backoff_max_s=60)
    cluster.add_pod("web", image="crasher")
    await trio.sleep(300)
    times = [t for t, _ in cluster.starts]
    gaps = [round(b - a - 1.0, 1) for a, b in pairwise(times)]
    assert gaps[:6] == pytest.approx([0, 10, 20, 40, 60, 60], abs=0.2)
    status = cluster.container("web")
    assert status["state"]["waiting"]["reason"] == "CrashLoopBackOff"
    assert status["lastState"]["terminated"]["exitCode"] == 1
    assert status["restartCount"] == len(cluster.starts) - 1
    assert conditions(cluster.pod("web"))["Ready"] == "False"
    assert cluster.pod("web")["status"]["phase"] == "Running"


async def test_back_off_resets_after_a_long_run(cluster: Cluster) -> None:
    cluster.crash_after_s = 1.0
    await cluster.boot("n1", container_backoff_s=10, container_backoff_max_s=60)
    cluster.add_pod("web", image="crasher")
    await trio.sleep(5)
    cluster.crash_after_s = 121.0
    await trio.sleep(8 + 121)
    assert len(cluster.starts) == 4
    ended = cluster.starts[2][0] + 121.0
    assert cluster.starts[3][0] - ended < 0.1


@pytest.mark.parametrize(
    ("policy", "clean", "phase"),
    [("Never", True, "Succeeded"), ("Never", False, "Failed"), ("OnFailure", True, "Succeeded")],
)
async def test_pod_finishes_by_its_restart_policy(
    cluster: Cluster,
    policy: str,
    clean: bool,  # noqa: FBT001  (a parameter of the test)
    phase: str,
) -> None:
    cluster.crash_after_s, cluster.exit_cleanly = 1.0, clean
    await cluster.boot("n1")
    cluster.add_pod("job", image="crasher", restartPolicy=policy)
    await trio.sleep(100)
    assert len(cluster.starts) == 1
    assert cluster.pod("job")["status"]["phase"] == phase
    assert cluster.container("job")["state"]["terminated"]["exitCode"] == (0 if clean else 1)
    await cluster.world.kill("n1", "kubelet")
    await cluster.boot("n1")
    await trio.sleep(10)
    assert len(cluster.starts) == 1, "a finished pod does not run again"
    assert cluster.pod("job")["status"]["phase"] == phase


async def test_succeeded_pod_never_reports_failed(cluster: Cluster) -> None:
    cluster.crash_after_s, cluster.exit_cleanly = 1.0, True
    await cluster.boot("n1")
    cluster.add_pod("job", image="crasher", restartPolicy="Never")
    await trio.sleep(5)
    await cluster.world.kill("n1", "kubelet")
    await cluster.boot("n1")
    await trio.sleep(5)
    await cluster.delete("job")
    await trio.sleep(5)
    assert cluster.api.find(POD, "job", "default") is None
    phases = [obj["status"]["phase"] for _, _, plural, obj in cluster.api._log if plural == "pods" and "status" in obj]
    assert "Succeeded" in phases
    assert "Failed" not in phases


async def test_on_failure_restarts_a_failed_container(cluster: Cluster) -> None:
    cluster.crash_after_s = 1.0
    await cluster.boot("n1")
    cluster.add_pod("job", image="crasher", restartPolicy="OnFailure")
    await trio.sleep(5)
    assert len(cluster.starts) == 2


async def test_readiness_follows_the_probe(cluster: Cluster) -> None:
    cluster.healthy = False
    await cluster.boot("n1")
    probe = {"httpGet": {"path": "/ready", "port": 8080}, "periodSeconds": 2, "failureThreshold": 3}
    cluster.add_pod("web", image="server", readinessProbe=probe)
    await trio.sleep(5)
    assert conditions(cluster.pod("web"))["Ready"] == "False"
    assert cluster.pod("web")["status"]["phase"] == "Running"
    cluster.healthy = True
    await trio.sleep(3)
    assert conditions(cluster.pod("web"))["Ready"] == "True"
    cluster.healthy = False
    await trio.sleep(3)
    assert conditions(cluster.pod("web"))["Ready"] == "True", "one failure is not enough"
    await trio.sleep(5)
    assert conditions(cluster.pod("web"))["Ready"] == "False"
    assert len(cluster.starts) == 1


async def test_container_that_fails_its_liveness_probe_is_restarted(cluster: Cluster) -> None:
    await cluster.boot("n1")
    probe = {"httpGet": {"path": "/live", "port": 8080}, "periodSeconds": 1, "failureThreshold": 2}
    cluster.add_pod("web", image="server", livenessProbe=probe)
    await trio.sleep(10)
    assert len(cluster.starts) == 1
    cluster.healthy = False
    await trio.sleep(3)
    cluster.healthy = True
    await trio.sleep(5)
    assert len(cluster.starts) == 2
    assert cluster.container("web")["restartCount"] == 1


async def test_other_probes_wait_for_the_startup_probe(cluster: Cluster) -> None:
    cluster.healthy = False
    await cluster.boot("n1")
    startup = {"httpGet": {"port": 8080}, "periodSeconds": 1, "failureThreshold": 30}
    liveness = {"httpGet": {"port": 8080}, "periodSeconds": 1, "failureThreshold": 1}
    cluster.add_pod("web", image="server", startupProbe=startup, livenessProbe=liveness)
    await trio.sleep(10)
    assert (len(cluster.starts), cluster.container("web")["started"]) == (1, False)
    cluster.healthy = True
    await trio.sleep(2)
    assert cluster.container("web")["started"]
    assert conditions(cluster.pod("web"))["Ready"] == "True"


async def test_container_is_ready_after_its_start_hook(cluster: Cluster) -> None:
    await cluster.boot("n1")
    hooks = {"postStart": {"sleep": {"seconds": 5}}, "preStop": {"sleep": {"seconds": 5}}}
    cluster.add_pod("web", containers=[{"name": "c", "image": "server", "lifecycle": hooks}])
    await trio.sleep(4)
    assert conditions(cluster.pod("web"))["Ready"] == "False"
    await trio.sleep(2)
    assert conditions(cluster.pod("web"))["Ready"] == "True"
    await cluster.delete("web")
    await trio.sleep(4)
    assert cluster.processes("n1") == ["default_web_c"]
    await trio.sleep(2)
    assert cluster.processes("n1") == []


async def test_container_whose_start_hook_fails_is_restarted(cluster: Cluster) -> None:
    cluster.healthy = False
    await cluster.boot("n1")
    hook = {"postStart": {"httpGet": {"port": 8080}}}
    cluster.add_pod("web", containers=[{"name": "c", "image": "server", "lifecycle": hook}])
    await trio.sleep(5)
    cluster.healthy = True
    await trio.sleep(30)
    assert cluster.container("web")["restartCount"] > 0
    assert conditions(cluster.pod("web"))["Ready"] == "True"


async def test_kubelet_corrects_a_status_that_others_changed(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    shown = cluster.pod("web")
    unready = [{**c, "status": "False"} if c["type"] == "Ready" else c for c in shown["status"]["conditions"]]
    unready.append({"type": "DisruptionTarget", "status": "True"})
    cluster.api.put(POD, {**shown, "status": {**shown["status"], "conditions": unready}})
    await trio.sleep(1)
    assert conditions(cluster.pod("web"))["Ready"] == "True"
    assert conditions(cluster.pod("web"))["DisruptionTarget"] == "True", "conditions of others are kept"


async def test_new_pod_waits_for_the_old_one_with_its_name(cluster: Cluster) -> None:
    cluster.stubborn_s = 5
    await cluster.boot("n1")
    first = cluster.add_pod("web", image="stubborn")
    await trio.sleep(1)
    cluster.api.remove(POD, "web", "default")
    second = cluster.api.put(POD, pod("web", nodeName="n1"))
    assert first["metadata"]["uid"] != second["metadata"]["uid"]
    await trio.sleep(20)
    running = cluster.process("n1", "default_web_c")
    assert running.labels["io.kubernetes.pod.uid"] == second["metadata"]["uid"]
    assert cluster.pod("web")["status"]["phase"] == "Running"


async def test_failed_status_reports_are_retried_with_back_off(cluster: Cluster) -> None:
    async def refuse(request: Request) -> None:
        if request.method == "PATCH" and "/pods/" in request.path:
            raise errors.service_unavailable("no leader")

    cluster.api.fault = refuse
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(100)
    patches = [path for method, path in cluster.api.requests if method == "PATCH" and "/pods/" in path]
    assert 40 <= len(patches) <= 70
    cluster.api.fault = None
    await trio.sleep(3)
    assert cluster.pod("web")["status"]["phase"] == "Running"
    settled = len(cluster.api.requests)
    await trio.sleep(5)
    assert len(cluster.api.requests) - settled <= 4, "a reported status is not sent again"
