"""``kubectl get`` prints the columns of a real cluster."""

from __future__ import annotations

import json
import os
import re

import pytest

from tests.e2e.clients.conftest import Client

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 2
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec: {containers: [{name: c, image: "ha/serve-hostname:0.1.0"}]}
"""


def _table(output: str) -> list[list[str]]:
    """Return the cells of all lines. Columns are at least two spaces apart."""
    return [re.split(r"\s{2,}", line.strip()) for line in output.splitlines()]


def test_nodes(kubectl: Client, nodes: dict[str, str]) -> None:
    header, row, *others = _table(kubectl("get", "nodes"))
    assert [cells[0] for cells in (row, *others)] == list(nodes)
    assert header == ["NAME", "STATUS", "ROLES", "AGE", "VERSION"]
    assert row[:3] == ["control-plane-1", "Ready", "control-plane"]
    assert re.fullmatch(r"\d+(s|m|m\d+s)", row[3])
    assert row[4].startswith("v1.")
    header, row, *_ = _table(kubectl("get", "nodes", "-o", "wide"))
    assert header[5:] == ["INTERNAL-IP", "EXTERNAL-IP", "OS-IMAGE", "KERNEL-VERSION", "CONTAINER-RUNTIME"]
    assert row[5].startswith(("127.", "10."))


def test_a_node_describes_its_machine(kubectl: Client) -> None:
    lines = [line.strip() for line in kubectl("describe", "node", "control-plane-1").splitlines()]
    facts = dict(re.split(r":\s+", line, maxsplit=1) for line in lines if re.search(r":\s+\S", line))
    assert facts["Kernel Version"] == os.uname().release
    assert facts["Machine ID"]
    assert facts["Boot ID"]
    assert facts["memory"].endswith("Ki")
    requests = [line.split()[2] for line in lines if line.startswith("kube-system ")]  # other tests also run Pods
    assert sum(int(cpu.removesuffix("m")) for cpu in requests) == 650


def test_workloads(kubectl: Client, nodes: dict[str, str], name: str) -> None:
    kubectl("create", "-f", "-", stdin=DEPLOYMENT.replace("NAME", name))
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=30s")
    header, row = _table(kubectl("get", "deployment", name))
    assert header == ["NAME", "READY", "UP-TO-DATE", "AVAILABLE", "AGE"]
    assert row[:4] == [name, "2/2", "2", "2"]
    header, *rows = _table(kubectl("get", "pods", "-l", f"app={name}", "-o", "wide"))
    assert header[:7] == ["NAME", "READY", "STATUS", "RESTARTS", "AGE", "IP", "NODE"]
    assert [row[1:4] for row in rows] == [["1/1", "Running", "0"]] * 2
    assert {nodes[row[6]] for row in rows} == {"worker" if "worker" in nodes.values() else "control-plane"}
    header, row = _table(kubectl("get", "replicasets", "-l", f"app={name}"))
    assert (header, row[1:4]) == (["NAME", "DESIRED", "CURRENT", "READY", "AGE"], ["2", "2", "2"])


def test_a_watch_prints_changes_below_one_header(kubectl: Client, name: str) -> None:
    with kubectl.start("get", "configmaps", "--watch", "--field-selector", f"metadata.name={name}") as watch:
        try:
            made = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"a": "b"}}
            kubectl("create", "-f", "-", stdin=json.dumps(made))
            assert watch.stdout is not None
            assert watch.stdout.readline().split() == ["NAME", "DATA", "AGE"]
            assert watch.stdout.readline().split()[:2] == [name, "1"]
            kubectl("patch", "configmap", name, "--type=merge", "--patch", '{"data": {"c": "d"}}')
            assert watch.stdout.readline().split()[:2] == [name, "2"]
        finally:
            watch.kill()


def test_errors_and_empty_lists(kubectl: Client) -> None:
    assert 'Error from server (NotFound): pods "absent" not found' in kubectl("get", "pod", "absent", expect=1)
    assert kubectl("get", "pods", "-l", "app=absent") == ""
