"""Commands that send strategic merge patches or rely on the validation of the server."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.clients.conftest import Client, write_chart

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

DEPLOYMENT = """
apiVersion: apps/v1
kind: Deployment
metadata: {name: NAME}
spec:
  replicas: 1
  selector: {matchLabels: {app: NAME}}
  template:
    metadata: {labels: {app: NAME}}
    spec:
      containers:
        - {name: web, image: "ha/serve-hostname:0.1.0", env: [{name: A, value: a}, {name: B, value: b}]}
        - {name: sidecar, image: "pause:1"}
"""
CHART = {
    "Chart.yaml": "{apiVersion: v2, name: web, version: 0.1.0}",
    "values.yaml": "{image: 'pause:1'}",
    "templates/deployment.yaml": """
apiVersion: apps/v1
kind: Deployment
metadata: {name: "{{ .Release.Name }}"}
spec:
  selector: {matchLabels: {app: "{{ .Release.Name }}"}}
  template:
    metadata: {labels: {app: "{{ .Release.Name }}"}}
    spec: {containers: [{name: c, image: "{{ .Values.image }}"}]}
""",
}


def get(kubectl: Client, *arguments: str) -> Any:
    return json.loads(kubectl("get", *arguments, "-o", "json"))


def containers(kubectl: Client, name: str) -> dict[str, Any]:
    spec = get(kubectl, "deployment", name)["spec"]["template"]["spec"]
    return {container["name"]: container for container in spec["containers"]}


def test_apply_creates_updates_and_removes_fields(kubectl: Client, name: str) -> None:
    manifest = DEPLOYMENT.replace("NAME", name)
    assert "created" in kubectl("apply", "-f", "-", stdin=manifest)
    assert "unchanged" in kubectl("apply", "-f", "-", stdin=manifest)
    kubectl("scale", f"deployment/{name}", "--replicas=2")
    changed = manifest.replace("  replicas: 1\n", "").replace("{name: A, value: a}, ", "").replace("pause:1", "pause:2")
    assert "configured" in kubectl("apply", "-f", "-", stdin=changed)
    found = containers(kubectl, name)
    assert found["web"]["env"] == [{"name": "B", "value": "b"}]
    assert found["sidecar"]["image"] == "pause:2"
    assert list(found) == ["web", "sidecar"]
    without_sidecar = "".join(line for line in changed.splitlines(keepends=True) if "sidecar" not in line)
    kubectl("apply", "-f", "-", stdin=without_sidecar)
    assert list(containers(kubectl, name)) == ["web"]
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s")
    kubectl("delete", "deployment", name)


def test_commands_that_change_a_deployment(kubectl: Client, name: str) -> None:
    kubectl("apply", "-f", "-", stdin=DEPLOYMENT.replace("NAME", name))
    kubectl("set", "image", f"deployment/{name}", "sidecar=pause:3")
    kubectl("set", "env", f"deployment/{name}", "-c", "web", "A-", "C=c")
    kubectl("set", "resources", f"deployment/{name}", "-c", "web", "--requests=cpu=10m")
    found = containers(kubectl, name)
    assert found["sidecar"]["image"] == "pause:3"
    assert found["web"]["env"] == [{"name": "B", "value": "b"}, {"name": "C", "value": "c"}]
    assert found["web"]["resources"] == {"requests": {"cpu": "10m"}}
    kubectl("rollout", "restart", f"deployment/{name}")
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s")
    kubectl(
        "patch",
        "deployment",
        name,
        "-p",
        '{"spec": {"template": {"spec": {"containers": [{"name": "web", "env": null}]}}}}',
    )
    assert "env" not in containers(kubectl, name)["web"]
    kubectl("rollout", "undo", f"deployment/{name}")
    kubectl("delete", "deployment", name)


@pytest.fixture
def editor(monkeypatch: pytest.MonkeyPatch) -> None:
    """An editor that changes an image."""
    monkeypatch.setenv("KUBE_EDITOR", "sed -i s/pause:1/pause:9/")


def test_edit(editor: None, kubectl: Client, name: str) -> None:
    kubectl("apply", "-f", "-", stdin=DEPLOYMENT.replace("NAME", name))
    kubectl("edit", "deployment", name)
    assert containers(kubectl, name)["sidecar"]["image"] == "pause:9"
    kubectl("delete", "deployment", name)


def test_commands_that_change_a_node(kubectl: Client, name: str) -> None:
    node = "control-plane-1"
    kubectl("cordon", node)
    assert get(kubectl, "node", node)["spec"]["unschedulable"] is True
    kubectl("uncordon", node)
    assert "unschedulable" not in get(kubectl, "node", node)["spec"]
    kubectl("taint", "node", node, f"{name}=x:PreferNoSchedule")
    assert name in [taint["key"] for taint in get(kubectl, "node", node)["spec"]["taints"]]
    kubectl("taint", "node", node, f"{name}-")
    assert name not in [taint["key"] for taint in get(kubectl, "node", node)["spec"].get("taints", [])]


def test_drain(kubectl: Client, name: str) -> None:
    kubectl("run", name, "--image=pause:1")
    kubectl("wait", "--for=condition=Ready", f"pod/{name}", "--timeout=30s")
    node = get(kubectl, "pod", name)["spec"]["nodeName"]
    kubectl("drain", node, "--force", f"--pod-selector=run={name}", "--timeout=60s")
    assert "NotFound" in kubectl("get", "pod", name, expect=1)
    kubectl("uncordon", node)


@pytest.mark.parametrize(
    ("old", "new", "message"),
    [
        ("replicas: 1", "replica: 1", "unknown field"),
        ("replicas: 1", "replicas: one", "replicas"),
    ],
)
def test_mistakes_in_a_manifest_are_reported(kubectl: Client, name: str, old: str, new: str, message: str) -> None:
    manifest = DEPLOYMENT.replace("NAME", name).replace(old, new)
    assert message in kubectl("apply", "-f", "-", stdin=manifest, expect=1)
    assert "NotFound" in kubectl("get", "deployment", name, expect=1)


def test_explain(kubectl: Client) -> None:
    explained = kubectl("explain", "deployment.spec.replicas")
    assert "replicas <integer>" in explained
    assert "Number of desired pods" in explained
    assert "containers" in kubectl("explain", "pod.spec", "--recursive")


def test_dry_run_and_diff_change_nothing(kubectl: Client, name: str) -> None:
    manifest = DEPLOYMENT.replace("NAME", name)
    assert "created (server dry run)" in kubectl("apply", "--dry-run=server", "-f", "-", stdin=manifest)
    assert "NotFound" in kubectl("get", "deployment", name, expect=1)
    kubectl("apply", "-f", "-", stdin=manifest)
    difference = kubectl("diff", "-f", "-", stdin=manifest.replace("pause:1", "pause:2"), expect=1)
    assert "-      - image: pause:1" in difference
    assert "+      - image: pause:2" in difference
    assert containers(kubectl, name)["sidecar"]["image"] == "pause:1"
    assert kubectl("diff", "-f", "-", stdin=manifest) == ""
    kubectl("delete", "deployment", name, "--dry-run=server")
    kubectl("delete", "deployment", name)


def test_helm_upgrades_a_release(helm: Client, kubectl: Client, name: str, tmp_path: Path) -> None:
    write_chart(tmp_path, CHART)
    helm("install", name, str(tmp_path), "--server-side=false")
    helm("upgrade", name, str(tmp_path), "--server-side=false", "--set=image=pause:2")
    assert containers(kubectl, name)["c"]["image"] == "pause:2"
    helm("rollback", name, "1", "--server-side=false")
    assert containers(kubectl, name)["c"]["image"] == "pause:1"
    helm("uninstall", name)
