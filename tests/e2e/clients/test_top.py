"""``kubectl top`` prints measured usage."""

from __future__ import annotations

import re

import pytest

from tests.e2e.clients.conftest import Client
from tests.e2e.clients.test_workloads import field

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

BUSY = "while true; do :; done"


def _usage(output: str) -> dict[str, tuple[int, int]]:
    """Return millicores and MiB by the name in the first column."""
    found = re.findall(r"^(\S+) +(\d+)m .*?(\d+)Mi\b", output, re.MULTILINE)
    return {name: (int(cpu), int(memory)) for name, cpu, memory in found}


def test_top(kubectl: Client, name: str) -> None:
    kubectl("run", name, "--image=busybox", "--restart=Never", "--", "sh", "-c", BUSY)
    kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=30s")
    try:
        cpu, memory = _usage(kubectl("top", "pod", name))[name]
        assert cpu > 100
        assert memory > 0
        assert _usage(kubectl("top", "nodes"))[field(kubectl, "pod", name, ".spec.nodeName")][0] > 100
    finally:
        kubectl("delete", "pod", name, "--grace-period=0", "--force")
    components = _usage(kubectl("top", "pods", "-n", "kube-system", "-l", "tier=control-plane"))
    assert "etcd-control-plane-1" in components
    assert not any(name.startswith("kube-proxy") for name in components)
    assert all(memory > 0 for _, memory in components.values())


def test_the_metrics_api_is_discovered(kubectl: Client, nodes: dict[str, str]) -> None:
    assert "metrics.k8s.io/v1beta1" in kubectl("api-versions").splitlines()
    header, *rows = kubectl("get", "nodes.metrics.k8s.io").splitlines()
    assert header.split() == ["NAME", "CPU", "MEMORY", "WINDOW"]
    assert [row.split()[0] for row in rows] == list(nodes)
