"""A malformed Pod must not stop the kubelet, which runs the other pods of the node."""

from __future__ import annotations

import pytest
import trio

from ha.model.kube.kinds import POD
from tests.unit.model.node.kubelet.cluster import Cluster, pod

HTTP_GET = {"port": 8080}


@pytest.mark.parametrize(
    "field",
    [
        {"readinessProbe": "yes"},
        {"livenessProbe": {"httpGet": "x"}},
        {"startupProbe": {"httpGet": HTTP_GET, "periodSeconds": "x"}},
        {"readinessProbe": {"httpGet": HTTP_GET, "failureThreshold": [3]}},
        {"readinessProbe": {"httpGet": {"port": "http"}}, "ports": ["http"]},
        {"env": ["HA_CONFIG"]},
        {"name": "../../c"},
    ],
    ids=str,
)
async def test_malformed_container_is_not_started_and_the_kubelet_goes_on(
    cluster: Cluster, field: dict[str, object]
) -> None:
    await cluster.boot("n1")
    malformed = pod("bad", "server", nodeName="n1")
    malformed["spec"]["containers"][0] |= field
    cluster.api.put(POD, malformed)
    cluster.add_pod("good")
    await trio.sleep(30)
    assert cluster.processes("n1") == ["default_good_c"]
    assert cluster.container("bad")["state"]["waiting"]["reason"] == "CreateContainerConfigError"
    await cluster.delete("bad")
    await trio.sleep(1)
    assert cluster.api.find(POD, "bad", "default") is None


@pytest.mark.parametrize(
    "action", [{"port": 99999}, {"port": 8080, "path": "/a b"}, {"port": 8080, "host": "\0"}], ids=str
)
async def test_impossible_probe_fails_and_the_kubelet_goes_on(cluster: Cluster, action: dict[str, object]) -> None:
    await cluster.boot("n1")
    cluster.add_pod("bad", image="server", readinessProbe={"httpGet": action})
    await trio.sleep(30)
    cluster.add_pod("good")
    await trio.sleep(1)
    assert cluster.processes("n1") == ["default_bad_c", "default_good_c"]
    assert not cluster.container("bad")["ready"]
