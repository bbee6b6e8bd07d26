"""With ``images: stand-in``, an unknown image becomes a container that is ready and does nothing."""

from __future__ import annotations

import pytest
import trio

from ha import http
from ha.model.kube.kinds import EVENT, Object
from ha.world import Address
from tests.unit.model.node.kubelet.cluster import Cluster, conditions

IMAGE = "example.com/shop/web:1.2"


def container(name: str = "c", **fields: object) -> Object:
    return {"name": name, "image": IMAGE, "command": ["./web", "--port=9898"], **fields}


async def get(cluster: Cluster, pod: str, port: int) -> bytes:
    address = Address(cluster.pod(pod)["status"]["podIP"], port)
    return (
        await http.Client(cluster.world.host("tester").net, address).request("GET", "/index.html", timeout_s=1.0)
    ).body


@pytest.mark.parametrize(
    "handler",
    [
        {"httpGet": {"port": "http", "path": "/readyz"}},
        {"httpGet": {"port": 6080, "scheme": "HTTPS"}},
        {"tcpSocket": {"port": 6379}},
        {"grpc": {"port": 9999, "service": "shop"}},
        {"exec": {"command": ["false"]}},
    ],
)
async def test_it_passes_its_probes(cluster: Cluster, handler: Object) -> None:
    await cluster.boot("n1", stand_ins=True)
    probes = dict.fromkeys(("startupProbe", "readinessProbe", "livenessProbe"), handler)
    cluster.add_pod("web", containers=[container(ports=[{"name": "http", "containerPort": 9898}], **probes)])
    await trio.sleep(60)
    assert (conditions(cluster.pod("web"))["Ready"], cluster.container("web")["restartCount"]) == ("True", 0)
    assert await get(cluster, "web", 9898) == f"web is a stand-in for {IMAGE}\n".encode()
    (event,) = [one for one in cluster.api.list(EVENT) if one["reason"] in ("StandIn", "Pulled")]
    assert (event["reason"], IMAGE in event["message"]) == ("StandIn", True)


async def test_it_needs_none_of_its_secrets(cluster: Cluster) -> None:
    await cluster.boot("n1", stand_ins=True)
    inputs = {"envFrom": [{"secretRef": {"name": "absent"}}], "volumeMounts": [{"name": "tls", "mountPath": "/tls"}]}
    cluster.add_pod("web", containers=[container(**inputs)], volumes=[{"name": "tls", "secret": {"secretName": "no"}}])
    await trio.sleep(5)
    assert conditions(cluster.pod("web"))["Ready"] == "True"


@pytest.mark.parametrize(
    ("policy", "phase"), [("Always", "Running"), ("OnFailure", "Succeeded"), ("Never", "Succeeded")]
)
async def test_init_containers_and_jobs_complete(cluster: Cluster, policy: str, phase: str) -> None:
    await cluster.boot("n1", stand_ins=True)
    first = [container("migrate"), container("sidecar", restartPolicy="Always")]
    cluster.add_pod("web", containers=[container()], initContainers=first, restartPolicy=policy)
    await trio.sleep(30)
    status = cluster.pod("web")["status"]
    assert status["phase"] == phase
    assert [one["restartCount"] for one in status["initContainerStatuses"]] == [0, 0]
    assert cluster.processes("n1") == (["default_web_c", "default_web_sidecar"] if policy == "Always" else [])


async def test_it_leaves_the_port_of_another_container_alone(cluster: Cluster) -> None:
    await cluster.boot("n1", stand_ins=True)
    proxy = container(readinessProbe={"tcpSocket": {"port": 80}})
    cluster.add_pod("web", containers=[proxy, {"name": "nginx", "image": "nginx", "ports": [{"containerPort": 80}]}])
    await trio.sleep(30)
    assert conditions(cluster.pod("web"))["Ready"] == "True"
    assert b"Welcome to nginx" in await get(cluster, "web", 80)


async def test_two_containers_may_declare_one_port(cluster: Cluster) -> None:
    await cluster.boot("n1", stand_ins=True)
    cluster.add_pod("web", containers=[container(name, ports=[{"containerPort": 80}]) for name in "ab"])
    await trio.sleep(30)
    assert [one["restartCount"] for one in cluster.pod("web")["status"]["containerStatuses"]] == [0, 0]
    assert b"stand-in" in await get(cluster, "web", 80)
