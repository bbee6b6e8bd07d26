"""Access control, as docs/kubernetes/kubectl.md shows it."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from tests.e2e.clients.conftest import Client
from tests.e2e.clients.test_workloads import field, until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

PAGE = Path(__file__).parents[3] / "docs/kubernetes/kubectl.md"


def test_a_role_allows_what_it_names(kubectl: Client, name: str) -> None:
    head = {"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role"}
    rules = [{"verbs": ["list"], "apiGroups": [""], "resources": ["pods"]}]
    role = json.dumps({**head, "metadata": {"name": name, "namespace": "default"}, "rules": rules})
    kubectl("auth", "reconcile", "-f", "-", stdin=role)
    kubectl("create", "rolebinding", name, f"--role={name}", f"--group={name}")
    ann = ("--as=ann", "--as-group=other", f"--as-group={name}")
    assert kubectl("auth", "can-i", "list", "pods", *ann) == "yes\n"
    assert kubectl("auth", "can-i", "delete", "pods", *ann, expect=1) == "no\n"
    assert re.search(r"^pods .*\[list\]$", kubectl("auth", "can-i", "--list", *ann), re.MULTILINE)
    assert kubectl("get", "secrets", *ann, expect=1) in PAGE.read_text()


@pytest.mark.parametrize("kubectl", ["recent"], indirect=True)
def test_a_service_account_works_outside_and_inside_of_a_pod(kubectl: Client, name: str) -> None:
    kubectl("create", "serviceaccount", name)
    kubectl("create", "rolebinding", name, "--clusterrole=view", f"--serviceaccount=default:{name}")
    kubectl("config", "set-credentials", name, f"--token={kubectl('create', 'token', name).strip()}")
    assert f"system:serviceaccount:default:{name}" in kubectl(f"--user={name}", "auth", "whoami")

    # The container has the installed kubectl, which finds its in-cluster configuration.
    options = ["--image=busybox", "--restart=Never", "--overrides", json.dumps({"spec": {"serviceAccountName": name}})]
    kubectl("run", name, *options, "--command", "--", "kubectl", "get", "pod", name, "-o=name")
    until(lambda: field(kubectl, f"pod/{name}", ".status.phase") in ("Succeeded", "Failed"))
    assert kubectl("logs", name) == f"pod/{name}\n"

    kubectl("delete", "pod,serviceaccount", name)
    # The real API server caches a successful authentication for 10 seconds.
    until(lambda: "You must be logged in" in kubectl.run(f"--user={name}", "get", "pods").stderr)
