"""The life of each kind of workload, as its users see it. Tests end the Pods of Jobs themselves."""

from __future__ import annotations

import json
import time
from collections.abc import Callable
from typing import Any

import pytest

from tests.e2e.clients.conftest import Client

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

TEMPLATE = {"metadata": {"labels": {"app": "NAME"}}, "spec": {"containers": [{"name": "c", "image": "pause:1"}]}}


def manifest(kind: str, api_version: str, name: str, **spec: Any) -> str:
    obj = {"apiVersion": api_version, "kind": kind, "metadata": {"name": "NAME"}, "spec": {**spec}}
    return json.dumps(obj).replace("NAME", name)


def field(kubectl: Client, *arguments: str) -> str:
    """Return the value at a path, the last argument."""
    *target, path = arguments
    return kubectl("get", *target, "-o", f"jsonpath={{{path}}}")


def until(condition: Callable[[], Any]) -> Any:
    """Wait until a condition is true. Return its value."""
    ends = time.monotonic() + 60
    while not (value := condition()):
        assert time.monotonic() < ends, "the condition did not become true in time"
        time.sleep(0.2)
    return value


def end_pod(kubectl: Client, selector: str, phase: str) -> None:
    """Wait for a Pod that no node runs, and end it."""
    path = until(lambda: field(kubectl, "pods", selector, "..metadata.name"))
    pod = json.loads(kubectl("get", "pod", path, "-o", "json"))
    pod["status"]["phase"] = phase
    pod["metadata"].pop("resourceVersion")
    kubectl("replace", "--raw", f"/api/v1/namespaces/default/pods/{path}/status", "-f", "-", stdin=json.dumps(pod))


def test_a_job_completes(kubectl: Client, name: str) -> None:
    job = json.loads(kubectl("create", "job", name, "--image=busybox", "--dry-run=client", "-o", "json", "--", "true"))
    job["spec"]["template"]["spec"]["nodeSelector"] = {"no": "node"}
    kubectl("create", "-f", "-", stdin=json.dumps(job))
    end_pod(kubectl, f"--selector=job-name={name}", "Succeeded")
    kubectl("wait", "--for=condition=complete", f"job/{name}", "--timeout=60s")
    header, row = (line.split() for line in kubectl("get", "job", name).splitlines())
    assert header == ["NAME", "STATUS", "COMPLETIONS", "DURATION", "AGE"]
    assert row[:3] == [name, "Complete", "1/1"]
    assert "Created pod" in kubectl("describe", "job", name)
    kubectl("delete", "job", name)
    until(lambda: not kubectl("get", "pods", "-l", f"job-name={name}"))


def test_a_replication_controller_is_scaled_and_leaves_orphans(kubectl: Client, name: str) -> None:
    kubectl("create", "-f", "-", stdin=manifest("ReplicationController", "v1", name, replicas=2, template=TEMPLATE))
    kubectl("scale", "rc", name, "--replicas=1")
    status = "jsonpath={.status.observedGeneration} {.status.replicas} {.status.readyReplicas}"
    until(lambda: kubectl("get", "rc", name, "-o", status) == "2 1 1")
    assert f"replicationcontroller/{name}" in kubectl("get", "all")
    kubectl("delete", "rc", name, "--cascade=orphan")
    assert kubectl("get", "pods", "-l", f"app={name}", "-o", "name")
    kubectl("delete", "pods", "-l", f"app={name}", "--wait=false")


@pytest.mark.parametrize(("kind", "fields"), [("DaemonSet", {}), ("StatefulSet", {"serviceName": "NAME"})])
def test_a_rollout_is_followed_and_undone(kubectl: Client, name: str, kind: str, fields: dict[str, str]) -> None:
    selector = {"matchLabels": {"app": "NAME"}}
    kubectl("apply", "-f", "-", stdin=manifest(kind, "apps/v1", name, selector=selector, template=TEMPLATE, **fields))
    target = f"{kind.lower()}/{name}"
    for action in (["set", "image", target, "c=pause:2"], ["rollout", "restart", target]):
        kubectl(*action)
        kubectl("rollout", "status", target, "--timeout=60s")
    assert [line.split()[0] for line in kubectl("rollout", "history", target).split("\n")[2:5]] == ["1", "2", "3"]
    kubectl("rollout", "undo", target, "--to-revision=1")
    kubectl("rollout", "status", target, "--timeout=60s")
    assert field(kubectl, "pods", "-l", f"app={name}", "..image").startswith("pause:1")
    assert target.replace("/", ".apps/") in kubectl("get", "all")
    kubectl("delete", target)


def test_a_cron_job_is_started_by_hand(kubectl: Client, name: str) -> None:
    job = {"spec": {"template": {"spec": {**TEMPLATE["spec"], "restartPolicy": "Never"}}}}
    kubectl("apply", "-f", "-", stdin=manifest("CronJob", "batch/v1", name, schedule="0 0 1 1 *", jobTemplate=job))
    assert kubectl("get", "cronjob", name).splitlines()[1].split()[:6] == [name, "0", "0", "1", "1", "*"]
    kubectl("create", "job", f"{name}-now", f"--from=cronjob/{name}")
    assert field(kubectl, "job", f"{name}-now", ".metadata.ownerReferences[0].name") == name
    kubectl("delete", "cronjob", name)
    until(lambda: not kubectl("get", "job", f"{name}-now", "--ignore-not-found"))


def test_drain_respects_a_disruption_budget(kubectl: Client, name: str) -> None:
    kubectl("create", "deployment", name, "--image=pause:1")
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=60s")
    selector = {"matchLabels": {"app": "NAME"}}
    kubectl("create", "-f", "-", stdin=manifest("PodDisruptionBudget", "policy/v1", name, selector=selector))
    node = field(kubectl, "pods", f"-lapp={name}", ".items[0].spec.nodeName")
    drain = ("drain", node, f"--pod-selector=app={name}")
    assert "disruption budget" in kubectl(*drain, "--timeout=2s", expect=1)
    kubectl("patch", "pdb", name, "-p", '{"spec": {"minAvailable": 0}}')
    until(lambda: field(kubectl, "pdb", name, ".status.disruptionsAllowed") == "1")
    assert "evicted" in kubectl(*drain, "--timeout=30s")
    kubectl("uncordon", node)
    kubectl("delete", f"deployment/{name}", f"pdb/{name}")
