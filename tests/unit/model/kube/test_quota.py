"""What objects use of a quota."""

from typing import Any

import pytest

from ha.model.kube.kinds import CONFIG_MAP, DEPLOYMENT, PERSISTENT_VOLUME_CLAIM, POD, SERVICE, Kind
from ha.model.kube.quota import counted_plural, format_amount, is_in_scope, missing_resources, usage_of

SMALL, LARGE = {"cpu": "100m", "memory": "1Mi"}, {"cpu": "1", "memory": "1Gi"}


def container(name: str, **resources: Any) -> dict[str, Any]:
    return {"name": name, "resources": resources}


def pod(*containers: dict[str, Any], status: dict[str, Any] | None = None, **spec: Any) -> dict[str, Any]:
    return {"metadata": {"name": "p"}, "spec": {"containers": list(containers), **spec}, "status": status or {}}


def usage(kind: Kind, obj: dict[str, Any], now_s: float = 0) -> dict[str, str]:
    """Return what an object uses, without zeros."""
    amounts = usage_of(kind, obj, now_s).items()
    return {name: format_amount(name, amount) for name, amount in sorted(amounts) if amount}


def test_a_pod_uses_the_sum_of_its_containers_or_its_largest_init_container() -> None:
    assert usage(POD, pod(container("a", requests=SMALL, limits=LARGE), container("b", requests=SMALL))) == {
        "count/pods": "1",
        "cpu": "200m",
        "limits.cpu": "1",
        "limits.memory": "1Gi",
        "memory": "2Mi",
        "pods": "1",
        "requests.cpu": "200m",
        "requests.memory": "2Mi",
    }
    initialized = pod(container("a", requests=SMALL), initContainers=[container("i", requests={"cpu": "2"})])
    assert usage(POD, initialized)["requests.cpu"] == "2"


def test_a_finished_pod_uses_only_its_object() -> None:
    body = pod(container("a", requests=SMALL), status={"phase": "Succeeded"})
    assert usage(POD, body) == {"count/pods": "1"}


def test_a_pod_that_outlives_its_grace_period_uses_only_its_object() -> None:
    """Its node may be dead. Its replacement must not wait for it."""
    body = pod(container("a"))
    body["metadata"] |= {"deletionTimestamp": "1970-01-01T00:01:00Z", "deletionGracePeriodSeconds": 30}
    assert "pods" in usage(POD, body, now_s=80)
    assert "pods" not in usage(POD, body, now_s=100)


@pytest.mark.parametrize(
    ("kind", "spec", "expected"),
    [
        (SERVICE, {"ports": [{"port": 80}]}, {"services": "1"}),
        (SERVICE, {"type": "NodePort", "ports": [{}, {}]}, {"services": "1", "services.nodeports": "2"}),
        (
            SERVICE,
            {"type": "LoadBalancer", "ports": [{}, {"nodePort": 1}], "allocateLoadBalancerNodePorts": False},
            {"services": "1", "services.loadbalancers": "1", "services.nodeports": "1"},
        ),
        (
            PERSISTENT_VOLUME_CLAIM,
            {"storageClassName": "gold", "resources": {"requests": {"storage": "1Gi"}}},
            {
                "gold.storageclass.storage.k8s.io/persistentvolumeclaims": "1",
                "gold.storageclass.storage.k8s.io/requests.storage": "1Gi",
                "persistentvolumeclaims": "1",
                "requests.storage": "1Gi",
            },
        ),
        (CONFIG_MAP, {}, {"configmaps": "1"}),
        (DEPLOYMENT, {}, {}),
    ],
)
def test_other_kinds(kind: Kind, spec: dict[str, Any], expected: dict[str, str]) -> None:
    assert usage(kind, {"metadata": {}, "spec": spec}) == {f"count/{kind.qualified_plural}": "1", **expected}


@pytest.mark.parametrize("kind", [POD, SERVICE, PERSISTENT_VOLUME_CLAIM, DEPLOYMENT, CONFIG_MAP])
def test_every_resource_belongs_to_the_kind_that_uses_it(kind: Kind) -> None:
    body = pod(container("a", requests={**SMALL, "hugepages-2Mi": "2Mi", "ephemeral-storage": "1"}, limits=SMALL))
    body["spec"]["storageClassName"] = "gold"
    names = usage_of(kind, body, 0)
    assert {counted_plural(name) for name in names} == {kind.qualified_plural}


def test_containers_must_specify_what_a_quota_limits() -> None:
    body = pod(container("b"), container("a"), container("c", limits=SMALL, requests=SMALL))
    resources = ["limits.cpu", "cpu", "limits.ephemeral-storage", "pods"]
    assert missing_resources(body, resources) == {"cpu": ["a", "b"], "limits.cpu": ["a", "b"]}


@pytest.mark.parametrize(
    ("spec", "applies"),
    [
        ({}, True),
        ({"scopes": ["NotTerminating", "BestEffort"]}, True),
        ({"scopes": ["Terminating"]}, False),
        ({"scopes": ["NotBestEffort"]}, False),
        ({"scopes": ["PriorityClass"]}, True),
        ({"scopeSelector": {"matchExpressions": [{"scopeName": "PriorityClass", "operator": "DoesNotExist"}]}}, False),
        (
            {
                "scopeSelector": {
                    "matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["a"]}]
                }
            },
            True,
        ),
        (
            {
                "scopeSelector": {
                    "matchExpressions": [{"scopeName": "PriorityClass", "operator": "In", "values": ["b"]}]
                }
            },
            False,
        ),
    ],
)
def test_a_quota_with_scopes_limits_only_matching_pods(spec: dict[str, Any], applies: Any) -> None:
    body = pod(container("a"), priorityClassName="a", status={"qosClass": "BestEffort"})
    assert is_in_scope({"spec": spec}, POD, body) == applies
    assert is_in_scope({"spec": spec}, CONFIG_MAP, {}) == (not spec)
