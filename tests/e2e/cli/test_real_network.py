"""``--network namespaces``: real programs are partitioned, and the cluster of ``ha up`` serves its owner."""

from __future__ import annotations

import json
import socket
from pathlib import Path

import pytest

from ha.world import Address
from tests.e2e.cli.ha import ha, passing_run, processes_of, wait_for_output, wait_gone
from tests.e2e.clients.conftest import RECENT, Client
from tests.e2e.world.in_fabric import require_namespaces
from tests.programs import require
from tests.strangers import socket_of_stranger

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

FETCH = r"""
until (: <>/dev/tcp/web/80); do sleep 0.1; done
exec 3<>/dev/tcp/web/80
printf 'GET / HTTP/1.0\r\n\r\n' >&3
cat <&3
"""
SCENARIO = """
apiVersion: ha/v1
kind: Scenario
name: real-network
topology:
  name: mine
  nodes: [{role: control-plane, count: 2}, {role: etcd, count: 3}]
  etcd: {topology: external, engine: etcd}
  load_balancer: {engine: haproxy}
  network: namespaces
  timings: fast
experiment:
  name: hits
  claim: Faults reach the links and the disks of real programs.
  duration: 7s
  workloads:
    - {type: register, clients: 4, rate: 50}
  faults:
    - {fault: slow-disk, target: etcd-1, latency: 5ms, at: 500ms, for: 1s}
    - {fault: partition, target: etcd-leader, at: 2s, for: 2s}
    - {fault: partition, target: control-plane-1, from: load-balancer, at: 5s, for: 1s}
"""


@pytest.mark.heavy
def test_real_programs_are_partitioned_from_each_other(tmp_path: Path) -> None:
    require_namespaces()
    require("etcd")
    require("haproxy")
    file = tmp_path / "scenario.yaml"
    file.write_text(SCENARIO)
    result = passing_run(file, tmp_path / "run", seed=3)
    disk, members, balancer = (next(iter(fault["undo_evidence"].values())) for fault in result["faults"])
    assert disk["slowed"] > 0
    assert any(link.count("etcd-") == 2 for link in members["affected"])
    assert balancer["affected"]["load-balancer → control-plane-1"]["dropped"] > 0
    assert processes_of(tmp_path) == []


def test_kubectl_and_services_reach_a_kept_cluster(tmp_path: Path) -> None:
    require_namespaces()
    kubeconfig = tmp_path / ".local/state/ha/single-node/kubeconfig"
    kubectl = Client(require(RECENT / "kubectl"), kubeconfig)
    try:
        up = ha("up", "single-node", "--network", "namespaces", "--json", home=tmp_path)
        assert up.returncode == 0, up.stderr
        kubectl("run", "web", "--image=nginx", "--port=80")
        kubectl("expose", "pod", "web", "--type=NodePort")
        kubectl("run", "box", "--image=busybox", "--", "sleep", "600")
        kubectl("wait", "--for=condition=Ready", "pod/web", "pod/box")
        assert "Welcome to nginx" in kubectl("exec", "box", "--", "bash", "-c", FETCH)
        assert "healthy" in wait_for_output("status", home=tmp_path)
        port = int(kubectl("get", "service", "web", "-o", "jsonpath={.spec.ports[0].nodePort}"))
        node = json.loads(up.stdout)["nodes"][0]["address"]
        with socket.create_connection(Address(node, port), timeout=10) as sock, sock.makefile("rb") as response:
            sock.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert b"Welcome to nginx" in response.read()
        with socket_of_stranger() as stranger:
            stranger.connect(Address(node, port))
            assert stranger.recv(1) == b""
    finally:
        ha("down", "--all", home=tmp_path)
    assert wait_gone(tmp_path, within_s=2) == []
