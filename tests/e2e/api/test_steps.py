"""Steps on a cluster of `ha.up`, from Python and from a script."""

from __future__ import annotations

import json
import subprocess
import time
from contextlib import closing
from http.client import HTTPConnection

import pytest

import ha
from ha.cli.main import main
from ha.control.kubernetes import ClusterReport
from tests.programs import require

pytestmark = pytest.mark.e2e


def members(cluster: ha.Cluster) -> dict[str, str | None]:
    report = cluster.wait_healthy(120)
    assert isinstance(report, ClusterReport)
    return {node.name: node.etcd for node in report.nodes}


@pytest.mark.timeout(600)
def test_a_lost_member_is_replaced(capsys: pytest.CaptureFixture[str]) -> None:
    with ha.up("etcd-3") as cluster:
        [lost] = cluster.inject("kill", "etcd-followers", take="one", for_="forever").nodes
        cluster.undo_all()
        assert not cluster.status().healthy
        assert cluster.step("remove-member", "lost").nodes == [lost]
        assert main(["step", "add-member", "--as", "learner", "--json"]) == 0
        assert json.loads(capsys.readouterr().out)["nodes"] == ["etcd-4"]
        found = members(cluster)
        assert (found["etcd-4"], lost in found) == ("learner", False)
        cluster.step("promote-member")
        assert members(cluster)["etcd-4"] != "learner"
        assert cluster.addresses["etcd-4"] in cluster.environment["ETCDCTL_ENDPOINTS"]
        with pytest.raises(ha.StepFailedError, match=r"\| no luck"):
            cluster.step("run", run="echo no luck; exit 3")
        assert main(["step", "promote-member"]) == 1


def _has_workload(cluster: ha.Cluster) -> bool:
    command = [require("kubectl"), "--kubeconfig", cluster.kubeconfig, "get", "configmaps", "-A", "-o", "name"]
    return "register" in subprocess.run(command, capture_output=True, text=True, check=False).stdout


@pytest.mark.timeout(120)
def test_the_clients_of_the_live_view_create_again_what_a_restore_removed() -> None:
    with ha.up("one-control-plane") as cluster, closing(HTTPConnection(cluster.state.page_address)) as page:
        cluster.step("save-snapshot")
        assert not _has_workload(cluster)
        page.request("GET", "/state")
        states = (json.loads(line)["health"]["state"] for line in page.getresponse())
        assert "healthy" in states
        cluster.step("restore-snapshot", bump_revision=10**9)
        while not _has_workload(cluster):
            time.sleep(0.2)
