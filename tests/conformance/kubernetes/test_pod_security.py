"""Kubernetes documentation, "Pod Security Standards" and "Pod Security Admission"."""

from typing import Any

import pytest

from tests.fakes.apiserver import PODS, Api, pod

CONTEXT = {"allowPrivilegeEscalation": False, "capabilities": {"drop": ["ALL"]}}
POD_CONTEXT = {"runAsNonRoot": True, "seccompProfile": {"type": "RuntimeDefault"}}


def container(**context: Any) -> dict[str, Any]:
    return {"name": "c", "image": "nginx", "securityContext": CONTEXT | context}


def restricted(**spec: Any) -> dict[str, Any]:
    return pod("p", **{"securityContext": POD_CONTEXT, "containers": [container()], **spec})


async def enforce(api: Api, level: str, expect: int = 200) -> None:
    labels = {"pod-security.kubernetes.io/enforce": level}
    await api.patch("/api/v1/namespaces/default", {"metadata": {"labels": labels}}, expect=expect)
    await api.get("/api/v1/namespaces")  # waits for the cache


@pytest.mark.parametrize(
    ("spec", "baseline_status", "restricted_status"),
    [
        ({}, 201, 201),
        ({"securityContext": {}}, 201, 403),
        ({"containers": [container(runAsUser=0)]}, 201, 403),
        ({"containers": [container(capabilities={"drop": ["ALL"], "add": ["KILL"]})]}, 201, 403),
        ({"volumes": [{"name": "v", "nfs": {"server": "a", "path": "/"}}]}, 201, 403),
        ({"volumes": [{"name": "v", "hostPath": {"path": "/"}}]}, 403, 403),
        ({"hostPID": True}, 403, 403),
        ({"containers": [container(privileged=True)]}, 403, 403),
        ({"containers": [container(capabilities={"add": ["SYS_ADMIN"]})]}, 403, 403),
        ({"containers": [container(seccompProfile={"type": "Unconfined"})]}, 403, 403),
    ],
)
async def test_each_level_allows_less(
    api: Api, spec: dict[str, Any], baseline_status: int, restricted_status: int
) -> None:
    for level, status in (("privileged", 201), ("baseline", baseline_status), ("restricted", restricted_status)):
        await enforce(api, level)
        await api.post(f"{PODS}?dryRun=All", restricted(**spec), expect=status)


async def test_a_level_applies_to_ephemeral_containers(api: Api) -> None:
    await enforce(api, "restricted")
    await api.post(PODS, restricted())
    for context, status in (({}, 403), (CONTEXT, 200)):
        debugger = {"name": "debugger", "image": "busybox", "securityContext": context}
        await api.patch(f"{PODS}/p/ephemeralcontainers", {"spec": {"ephemeralContainers": [debugger]}}, expect=status)


async def test_an_unknown_level_is_invalid(api: Api) -> None:
    await enforce(api, "strict", expect=422)
