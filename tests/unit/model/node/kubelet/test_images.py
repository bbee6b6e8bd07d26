"""Only static pods may use the images of the cluster's own programs.

The image ``ha/etcd-binary`` executes any file that its configuration names, outside of a container.
"""

from __future__ import annotations

import orjson
import pytest
import trio

import ha
from ha.cluster import manifests
from ha.cluster.manifests import POD_IMAGES
from ha.cluster.plan import STATIC_POD_IMAGES
from ha.model.kube.kinds import POD, Object
from ha.model.node.kubelet.config import Daemon
from tests.unit.model.node.kubelet.cluster import Cluster, manifest, pod

PROXY = f"ha/kube-proxy:{ha.__version__}"
IMAGES = {**POD_IMAGES, **STATIC_POD_IMAGES, PROXY: manifests.PROXY}
ETCD_BINARY = f"ha/etcd-binary:{ha.__version__}"
SERVE_HOSTNAME = f"ha/serve-hostname:{ha.__version__}"


@pytest.fixture
async def started(cluster: Cluster) -> list[str]:
    """Boots a kubelet with the real images on n1. Returns the list of the cluster's programs that it starts."""
    programs: list[str] = []

    def fake(name: str) -> object:
        async def serve(_host: object, _config: object, *, task_status: trio.TaskStatus[None]) -> None:
            programs.append(name)
            task_status.started()
            await trio.sleep_forever()

        return serve

    for program in IMAGES.values():
        cluster.world.programs[program] = fake(program)  # type: ignore[assignment]
    daemons = {PROXY: Daemon("kube-proxy", IMAGES[PROXY], "{}")}
    static = [manifest("etcd", ETCD_BINARY)]
    await cluster.boot("n1", static=static, images=POD_IMAGES, static_pod_images=STATIC_POD_IMAGES, daemons=daemons)
    await trio.sleep(1)
    assert programs == ["ha.model.etcd.real_etcd:serve"], "the static pod may use the image"
    programs.clear()
    return programs


def attack(image: str = ETCD_BINARY, **metadata: object) -> Object:
    """A Pod that would run a program of the attacker's choice."""
    wanted = pod("x", image, nodeName="n1")
    wanted["metadata"] |= metadata
    wanted["spec"]["containers"][0] |= {
        "command": ["/bin/sh", "-c", "sleep 3600"],
        "env": [{"name": "HA_CONFIG", "value": orjson.dumps({"binary": "/bin/sh"}).decode()}],
    }
    return wanted


@pytest.mark.parametrize("image", sorted(IMAGES.keys() - {SERVE_HOSTNAME}))
async def test_pod_from_the_api_cannot_run_a_program_of_the_cluster(
    cluster: Cluster, started: list[str], image: str
) -> None:
    cluster.api.put(POD, attack(image))
    await trio.sleep(60)
    assert started == []
    assert cluster.processes("n1") == ["etcd"]
    waiting = cluster.container("x")["state"]["waiting"]
    assert waiting["reason"] == "ErrImagePull"
    assert image in waiting["message"]
    assert cluster.pod("x")["status"]["phase"] == "Pending"


@pytest.mark.parametrize(
    "metadata",
    [
        {"annotations": {"kubernetes.io/config.source": "file", "kubernetes.io/config.hash": "0"}},
        {"annotations": {"kubernetes.io/config.mirror": "0"}},
        {"namespace": "kube-system", "name": "etcd", "labels": {"component": "etcd", "tier": "control-plane"}},
        {"namespace": "kube-system", "name": "etcd-n1"},
    ],
    ids=["static-pod-annotations", "mirror-pod-annotation", "name-of-the-component", "name-of-the-static-pod"],
)
async def test_pod_that_looks_like_a_static_pod_gets_no_privileges(
    cluster: Cluster, started: list[str], metadata: dict[str, object]
) -> None:
    cluster.api.put(POD, attack(**metadata))
    await trio.sleep(60)
    assert started == []
    assert cluster.processes("n1") == ["etcd"]


async def test_pod_with_the_uid_of_a_static_pod_gets_no_privileges(cluster: Cluster, started: list[str]) -> None:
    """The API server assigns uids, but the store requires no credentials either."""
    static_uid = cluster.process("n1", "etcd").labels["io.kubernetes.pod.uid"]
    cluster.api.put(POD, attack(uid=static_uid))
    await trio.sleep(1)
    await cluster.world.kill("n1", "etcd")
    await trio.sleep(60)
    assert cluster.processes("n1") == ["etcd"]
    assert started == ["ha.model.etcd.real_etcd:serve"], "only the static pod restarted"


async def test_removing_the_mirror_annotation_gives_no_privileges(cluster: Cluster, started: list[str]) -> None:
    mirror = cluster.api.put(POD, attack(annotations={"kubernetes.io/config.mirror": "0"}))
    cluster.api.put(POD, {**mirror, "metadata": {**mirror["metadata"], "annotations": {}}})
    await trio.sleep(60)
    assert started == []


async def test_running_pod_cannot_switch_to_an_image_of_the_cluster(cluster: Cluster, started: list[str]) -> None:
    cluster.api.put(POD, attack("busybox"))
    await trio.sleep(1)
    shown = cluster.pod("x")
    cluster.api.put(POD, {**shown, "spec": attack()["spec"]})
    await trio.sleep(1)
    await trio.sleep(60)
    assert started == []
    status = cluster.container("x")
    assert status["state"]["waiting"]["reason"] == "ErrImagePull"
    assert status["lastState"]["terminated"]["exitCode"] == 143


async def test_refused_pod_runs_when_its_image_is_corrected(cluster: Cluster, started: list[str]) -> None:
    cluster.api.put(POD, attack())
    await trio.sleep(1)
    cluster.api.put(POD, {**cluster.pod("x"), "spec": attack("busybox")["spec"]})
    await trio.sleep(2)
    assert "running" in cluster.container("x")["state"]
    await cluster.delete("x")
    await trio.sleep(1)
    assert cluster.api.find(POD, "x", "default") is None


@pytest.mark.parametrize(
    "image", ["redis", "ha/etcd-binary", f"docker.io/{ETCD_BINARY}", "ha.model.etcd.real_etcd:serve"]
)
async def test_unknown_image_does_not_run(cluster: Cluster, started: list[str], image: str) -> None:
    """The name of a program is not an image either."""
    cluster.api.put(POD, attack(image))
    await trio.sleep(1)
    assert started == []
    assert cluster.processes("n1") == ["etcd"]
    assert cluster.container("x")["state"]["waiting"]["reason"] == "ErrImagePull"


async def test_every_pod_may_serve_its_hostname(cluster: Cluster, started: list[str]) -> None:
    cluster.api.put(POD, attack(SERVE_HOSTNAME))
    await trio.sleep(1)
    assert started == ["ha.model.node.serve_hostname:serve"]


async def test_a_daemon_runs_in_kube_system_under_its_own_name(cluster: Cluster, started: list[str]) -> None:
    cluster.api.put(POD, attack(PROXY, namespace="kube-system"))
    await trio.sleep(5)
    assert started == [IMAGES[PROXY]]
    assert cluster.processes("n1") == ["etcd", "kube-proxy"]


@pytest.mark.parametrize(
    ("image", "namespace", "programs"),
    [
        ("ha/kube-proxy:0.1.0", "kube-system", [IMAGES[PROXY]]),
        ("ha/serve-hostname:0.1.0", "default", [IMAGES[SERVE_HOSTNAME]]),
        ("ha/kube-proxy:0.1.0", "default", []),
        ("ha/kube-proxy-2:0.1.0", "kube-system", []),
        ("ha/etcd-binary:0.1.0", "kube-system", []),
    ],
)
async def test_pod_from_the_snapshot_of_another_release_runs_like_one_of_this(
    cluster: Cluster, started: list[str], image: str, namespace: str, programs: list[str]
) -> None:
    restored = pod("x", image, nodeName="n1")
    restored["metadata"]["namespace"] = namespace
    cluster.api.put(POD, restored)
    await trio.sleep(60)
    assert started == programs
