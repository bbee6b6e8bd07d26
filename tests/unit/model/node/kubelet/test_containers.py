"""Containers that run a command: exit codes, init containers, and inputs from the API. The commands are simulated."""

from __future__ import annotations

from base64 import b64encode
from typing import NoReturn

import pytest
import trio

from ha.model.kube.kinds import CONFIG_MAP, EVENT, POD, SECRET, Object
from ha.model.node.kubelet.inputs import Inputs, expand
from tests.unit.model.node.kubelet.cluster import Cluster, conditions, pod


def shell(name: str, script: str, **fields: object) -> Object:
    return {"name": name, "image": "busybox", "command": ["sh", "-c", script], **fields}


@pytest.mark.parametrize(
    ("script", "policy", "phase", "code"),
    [
        ("sleep 5; exit 0", "Never", "Succeeded", 0),
        ("exit 3", "Never", "Failed", 3),
        ("true", "OnFailure", "Succeeded", 0),
    ],
)
async def test_exit_code_decides_the_phase(cluster: Cluster, script: str, policy: str, phase: str, code: int) -> None:
    await cluster.boot("n1")
    cluster.add_pod("job", containers=[shell("c", script)], restartPolicy=policy)
    await trio.sleep(1)
    assert cluster.pod("job")["status"]["phase"] == ("Running" if "sleep" in script else phase)
    await trio.sleep(10)
    assert cluster.pod("job")["status"]["phase"] == phase
    ended = cluster.container("job")["state"]["terminated"]
    assert (ended["exitCode"], ended["reason"]) == (code, "Error" if code else "Completed")


async def test_init_containers_run_one_after_the_other_before_the_rest(cluster: Cluster) -> None:
    await cluster.boot("n1")
    first = [shell("one", "sleep 10"), shell("two", "sleep 10")]
    cluster.add_pod("web", containers=[shell("c", "sleep 100")], initContainers=first)
    await trio.sleep(5)
    assert cluster.processes("n1") == ["default_web_one"]
    assert cluster.pod("web")["status"]["phase"] == "Pending"
    assert conditions(cluster.pod("web"))["Initialized"] == "False"
    await trio.sleep(10)
    assert cluster.processes("n1") == ["default_web_two"]
    await trio.sleep(10)
    assert cluster.processes("n1") == ["default_web_c"]
    status = cluster.pod("web")["status"]
    assert status["phase"] == "Running"
    assert [c["state"]["terminated"]["exitCode"] for c in status["initContainerStatuses"]] == [0, 0]


async def test_restarted_kubelet_does_not_repeat_init_containers(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web", containers=[shell("c", "sleep 100")], initContainers=[shell("one", "sleep 1")])
    await trio.sleep(5)
    await cluster.world.kill("n1", "kubelet")
    await cluster.boot("n1")
    await trio.sleep(5)
    assert cluster.processes("n1") == ["default_web_c"]
    assert cluster.pod("web")["status"]["initContainerStatuses"][0]["state"]["terminated"]["exitCode"] == 0


@pytest.mark.parametrize(("policy", "phase"), [("Never", "Failed"), ("Always", "Pending")])
async def test_failed_init_container(cluster: Cluster, policy: str, phase: str) -> None:
    await cluster.boot("n1")
    first = [shell("one", "exit 1")]
    cluster.add_pod("web", containers=[shell("c", "sleep 100")], initContainers=first, restartPolicy=policy)
    await trio.sleep(60)
    status = cluster.pod("web")["status"]
    assert status["phase"] == phase
    assert (status["initContainerStatuses"][0]["restartCount"] > 0) == (policy == "Always")


async def test_sidecar_runs_until_the_containers_have_ended(cluster: Cluster) -> None:
    await cluster.boot("n1")
    first = [shell("proxy", "sleep 1000", restartPolicy="Always"), shell("one", "sleep 10")]
    cluster.add_pod("job", containers=[shell("c", "sleep 10")], initContainers=first, restartPolicy="Never")
    await trio.sleep(5)
    assert cluster.processes("n1") == ["default_job_one", "default_job_proxy"]
    await trio.sleep(10)
    assert cluster.processes("n1") == ["default_job_c", "default_job_proxy"]
    assert conditions(cluster.pod("job"))["Initialized"] == "True"
    await trio.sleep(10)
    assert cluster.processes("n1") == []
    assert cluster.pod("job")["status"]["phase"] == "Succeeded"


async def test_ephemeral_container_runs_once(cluster: Cluster) -> None:
    await cluster.boot("n1")
    added = cluster.add_pod("web", containers=[shell("c", "sleep 1000")])
    await trio.sleep(1)
    spec = {**added["spec"], "ephemeralContainers": [shell("debugger", "exit 3")]}
    cluster.api.put(POD, {**cluster.pod("web"), "spec": spec})
    await trio.sleep(60)
    status = cluster.pod("web")["status"]
    assert (status["phase"], conditions(cluster.pod("web"))["Ready"]) == ("Running", "True")
    (debugger,) = status["ephemeralContainerStatuses"]
    assert (debugger["state"]["terminated"]["exitCode"], debugger["restartCount"]) == (3, 0)


async def test_container_waits_for_its_configmap(cluster: Cluster) -> None:
    await cluster.boot("n1")
    env = [{"name": "LEVEL", "valueFrom": {"configMapKeyRef": {"name": "special", "key": "level"}}}]
    cluster.add_pod("job", containers=[shell("c", "exit $(LEVEL)", env=env)], restartPolicy="Never")
    await trio.sleep(2)
    waiting = cluster.container("job")["state"]["waiting"]
    assert waiting["reason"] == "CreateContainerConfigError"
    assert "special" in waiting["message"]
    cluster.api.put(CONFIG_MAP, {"metadata": {"name": "special", "namespace": "default"}, "data": {"level": "4"}})
    await trio.sleep(2)
    assert cluster.container("job")["state"]["terminated"]["exitCode"] == 4


async def test_events_say_why_a_pod_does_not_run(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("unknown", image="foo/bar")
    cluster.add_pod("crashing", containers=[shell("c", "exit 1")])
    await trio.sleep(60)
    events = {(event["involvedObject"]["name"], event["reason"]): event for event in cluster.api.list(EVENT)}
    started = {("crashing", reason) for reason in ("Pulled", "Created", "Started")}
    assert events.keys() == {("unknown", "Failed"), ("crashing", "BackOff"), *started}
    assert "foo/bar" in events["unknown", "Failed"]["message"]
    assert events["unknown", "Failed"]["count"] == 1
    assert events["crashing", "BackOff"]["count"] > 1


async def test_secret_becomes_files_on_the_node(cluster: Cluster) -> None:
    await cluster.boot("n1")
    data = {"token": b64encode(b"hidden").decode()}
    cluster.api.put(SECRET, {"metadata": {"name": "s", "namespace": "default"}, "data": data})
    container = shell("c", "sleep 100", volumeMounts=[{"name": "v", "mountPath": "/run/s"}])
    made = cluster.add_pod("web", containers=[container], volumes=[{"name": "v", "secret": {"secretName": "s"}}])
    await trio.sleep(2)
    path = f"pods/{made['metadata']['uid']}/volumes/v/token"
    disk = cluster.world.disk("n1", "kubelet")
    assert disk.read(path) == b"hidden"
    await cluster.delete("web")
    await trio.sleep(2)
    assert disk.list("pods") == []


async def test_pods_share_the_directories_of_their_node(cluster: Cluster) -> None:
    async def read(*_: object) -> NoReturn:
        raise AssertionError("a directory of the node is not in the API")

    container = shell("c", "true", volumeMounts=[{"name": "v", "mountPath": "/v"}])
    sources = []
    for name in ("a", "b"):
        made = pod(name, volumes=[{"name": "v", "hostPath": {"path": "/var/log"}}])
        made["metadata"]["uid"] = name
        inputs = Inputs(made, read, read, host=cluster.world.host("n1"), pod_ip="127.0.0.1")
        sources += [mount.source for mount in await inputs.mounts(container, {})]
    assert sources == ["volumes/var/log"] * 2


@pytest.mark.parametrize(
    "volume", [{"hostPath": {"path": "/", "type": "Socket"}}, {"nfs": {"server": "s"}}], ids=lambda v: next(iter(v))
)
async def test_unsupported_volume_is_reported(cluster: Cluster, volume: Object) -> None:
    await cluster.boot("n1")
    container = shell("c", "true", volumeMounts=[{"name": "v", "mountPath": "/v"}])
    cluster.add_pod("web", containers=[container], volumes=[{"name": "v", **volume}])
    await trio.sleep(2)
    assert next(iter(volume)) in cluster.container("web")["state"]["waiting"]["message"]
    assert [event["reason"] for event in cluster.api.list(EVENT)] == ["FailedMount"]
    assert cluster.processes("n1") == []


async def test_node_that_others_can_reach_runs_no_commands(cluster: Cluster) -> None:
    await cluster.boot("n1", run_commands=False)
    cluster.add_pod("shell", containers=[shell("c", "sleep 100")])
    cluster.add_pod("web", image="nginx")
    await trio.sleep(2)
    assert cluster.processes("n1") == ["default_web_c"]
    assert cluster.container("shell")["state"]["waiting"]["reason"] == "CreateContainerConfigError"


def test_references_to_variables() -> None:
    assert expand("$(A) $(B) $$(A) $A", {"A": "1"}) == "1 $(B) $(A) $A"


async def test_a_pod_fails_at_its_deadline(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web", activeDeadlineSeconds=10)
    await trio.sleep(8)
    assert cluster.pod("web")["status"]["phase"] == "Running"
    await trio.sleep(4)
    status = cluster.pod("web")["status"]
    assert (status["phase"], status["reason"], cluster.processes("n1")) == ("Failed", "DeadlineExceeded", [])


async def test_a_new_image_restarts_the_container(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web")
    await trio.sleep(1)
    cluster.api.put(POD, {**cluster.pod("web"), "spec": pod("web", "server", nodeName="n1")["spec"]})
    await trio.sleep(30)
    assert (cluster.container("web")["restartCount"], len(cluster.starts)) == (1, 1)


async def test_a_pod_is_ready_only_when_its_gates_are_open(cluster: Cluster) -> None:
    await cluster.boot("n1")
    cluster.add_pod("web", readinessGates=[{"conditionType": "gate"}])
    await trio.sleep(1)
    found = cluster.pod("web")
    assert (conditions(found)["ContainersReady"], conditions(found)["Ready"]) == ("True", "False")
    opened = [*found["status"]["conditions"], {"type": "gate", "status": "True"}]
    cluster.api.put(POD, {**found, "status": {**found["status"], "conditions": opened}})
    await trio.sleep(1)
    assert conditions(cluster.pod("web"))["Ready"] == "True"


async def test_agnhost_generates_logs_for_a_duration(cluster: Cluster) -> None:
    await cluster.boot("n1")
    args = ["logs-generator", "--log-lines-total", "5", "--run-duration=10s"]
    cluster.add_pod("job", containers=[{"name": "c", "image": "agnhost", "args": args}], restartPolicy="Never")
    for phase in ("Running", "Succeeded"):
        await trio.sleep(8)
        assert cluster.pod("job")["status"]["phase"] == phase


async def test_a_failed_container_may_report_the_end_of_its_log(cluster: Cluster) -> None:
    await cluster.boot("n1")
    container = shell("c", "echo bye; exit 1", terminationMessagePolicy="FallbackToLogsOnError")
    cluster.add_pod("job", containers=[container], restartPolicy="Never")
    await trio.sleep(2)
    assert cluster.container("job")["state"]["terminated"]["message"] == "bye\n"


async def test_values_from_the_api_reach_variables_paths_and_files_unchanged(cluster: Cluster) -> None:
    async def read(*_: object) -> Object:
        return {"data": {"key": "a$$b"}}

    env = [{"name": "A", "valueFrom": {"configMapKeyRef": {"name": "m", "key": "key"}}}]
    mounts = [{"name": "v", "mountPath": "/v", "subPathExpr": "$(A)"}]
    container = shell("c", "", env=env, volumeMounts=mounts, resources={"limits": {"cpu": "7"}})
    item = {"path": "a$$b", "resourceFieldRef": {"containerName": "c", "resource": "limits.cpu"}}
    made = cluster.add_pod("p", containers=[container], volumes=[{"name": "v", "downwardAPI": {"items": [item]}}])
    host = cluster.world.host("n1")
    inputs = Inputs(made, read, read, host=host, pod_ip="127.0.0.1")
    (mount,) = await inputs.mounts(container, await inputs.environment(container, {}))
    assert host.disk.read(mount.source) == b"7"


async def test_agnhost_serves_the_probes_of_the_documentation(cluster: Cluster) -> None:
    await cluster.boot("n1")
    probes = {"liveness": {"httpGet": {"port": 8080}}, "grpc-health-checking": {"grpc": {"port": 5000}}}
    for name, probe in probes.items():
        readiness = {**probe, "periodSeconds": 1}
        cluster.add_pod(
            name, containers=[{"name": "c", "image": "agnhost", "args": [name], "readinessProbe": readiness}]
        )
    for expected in ([True, True], [False, True]):
        await trio.sleep(8)
        assert [cluster.container(name)["ready"] for name in probes] == expected
