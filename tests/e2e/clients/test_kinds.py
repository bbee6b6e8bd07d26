"""Kinds that kubectl creates without a file."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.e2e.clients.conftest import Client, is_real
from tests.e2e.clients.test_workloads import until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]


def test_kinds_that_kubectl_creates(kubectl: Client, name: str) -> None:
    kubectl("create", "role", name, "--verb=get,list", "--resource=pods")
    kubectl("create", "rolebinding", name, f"--role={name}", f"--user={name}")
    kubectl("create", "clusterrole", name, "--verb=get", "--non-resource-url=/healthz")
    kubectl("create", "clusterrolebinding", name, f"--clusterrole={name}", "--serviceaccount=default:default")
    kubectl("create", "quota", name, "--hard=pods=1k")
    kubectl("create", "priorityclass", name, "--value=1000")
    kubectl("create", "ingress", name, f"--rule=a.example.com/=svc:80,tls={name}")
    kubectl("create", "deployment", name, "--image=ha/serve-hostname:0.1.0")
    kubectl("autoscale", "deployment", name, "--min=1", "--max=3")
    rows = kubectl("get", f"ingress/{name}", f"hpa/{name}", f"rolebinding/{name}", "--no-headers")
    assert "80, 443" in rows
    assert f"Deployment/{name}" in rows
    assert f"Role/{name}" in rows
    subjects = json.loads(kubectl("get", "clusterrolebinding", name, "-o", "json"))["subjects"]
    assert subjects == [{"kind": "ServiceAccount", "name": "default", "namespace": "default"}]


def test_an_ingress_warns_that_no_controller_exists(kubectl: Client, kubeconfig: Path, name: str) -> None:
    if is_real(kubeconfig):
        pytest.skip("only the embedded controller-manager records this event")
    kubectl("create", "ingress", name, "--rule=a.example.com/=svc:80")
    until(lambda: "NotSupported" in kubectl("describe", "ingress", name))
