"""Kubernetes API reference: fields that the server completes or rejects."""

from typing import Any

import pytest

from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import (
    CERTIFICATE_SIGNING_REQUEST,
    CLUSTER_ROLE_BINDING,
    CONTROLLER_REVISION,
    CRON_JOB,
    ENDPOINT_SLICE,
    EVENT,
    EVENT_V1,
    HORIZONTAL_POD_AUTOSCALER,
    HORIZONTAL_POD_AUTOSCALER_V1,
    INGRESS,
    JOB,
    LIMIT_RANGE,
    MUTATING_WEBHOOK_CONFIGURATION,
    NAMESPACE,
    NETWORK_POLICY,
    NODE,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_TEMPLATE,
    PRIORITY_CLASS,
    RESOURCE_QUOTA,
    ROLE,
    ROLE_BINDING,
    SECRET,
    SERVICE,
    STATEFUL_SET,
    STORAGE_CLASS,
    VALIDATING_WEBHOOK_CONFIGURATION,
    Kind,
)
from tests.fakes.apiserver import Api, pod
from tests.fakes.objects import PATH, TARGET, VALID, WEBHOOK

TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io"


def valid(kind: Kind) -> dict[str, Any]:
    content = {field: value for field, value in VALID.get(kind, {}).items() if field not in {"apiVersion", "kind"}}
    return {**content, "metadata": {"name": "a"}}


@pytest.mark.parametrize("kind", [kind for kind in VALID if kind.storable], ids=lambda kind: kind.qualified_kind)
async def test_every_kind_is_stored_and_printed(api: Api, kind: Kind) -> None:
    await api.post(kind.path("default"), valid(kind))
    table = await api.request_json("GET", kind.path("default"), accept=TABLE)
    cells = [row["cells"] for row in table["rows"]]
    assert len(cells[0]) == len(table["columnDefinitions"])
    assert "<invalid>" not in [cell for row in cells for cell in row]


@pytest.mark.parametrize(
    ("kind", "path", "value"),
    [
        (PERSISTENT_VOLUME, ".spec.persistentVolumeReclaimPolicy", "Retain"),
        (PERSISTENT_VOLUME_CLAIM, ".status.phase", "Pending"),
        (CONTROLLER_REVISION, ".revision", 0),
        (HORIZONTAL_POD_AUTOSCALER_V1, ".status.desiredReplicas", 0),
        (ENDPOINT_SLICE, ".ports[0].name", ""),
        (STORAGE_CLASS, ".volumeBindingMode", "Immediate"),
        (NETWORK_POLICY, ".spec.policyTypes", ["Ingress"]),
        (NETWORK_POLICY, ".spec.ingress[0].ports[0].protocol", "TCP"),
        (LIMIT_RANGE, ".spec.limits[0].defaultRequest", {"cpu": "1"}),
        (PRIORITY_CLASS, ".preemptionPolicy", "PreemptLowerPriority"),
        (VALIDATING_WEBHOOK_CONFIGURATION, ".webhooks[0].clientConfig.service.port", 443),
        (MUTATING_WEBHOOK_CONFIGURATION, ".webhooks[0].reinvocationPolicy", "Never"),
        (ROLE_BINDING, ".subjects[0].apiGroup", "rbac.authorization.k8s.io"),
        (HORIZONTAL_POD_AUTOSCALER, ".spec.metrics[0].resource.target.averageUtilization", 80),
    ],
)
async def test_missing_fields_get_their_default(api: Api, kind: Kind, path: str, value: Any) -> None:
    assert JsonPath(path).find(await api.post(kind.path("default"), valid(kind))) == [value]


@pytest.mark.parametrize(
    ("kind", "body", "field"),
    [
        (ROLE, {"rules": [{"verbs": ["get"]}]}, "rules[0].apiGroups"),
        (ROLE, {"rules": [{"verbs": ["get"], "nonResourceURLs": ["/a"]}]}, "rules[0].nonResourceURLs"),
        (CLUSTER_ROLE_BINDING, {"roleRef": {"kind": "Role", "name": "a"}}, "roleRef.kind"),
        (ROLE_BINDING, {"roleRef": {"kind": "Role", "name": "a"}, "subjects": [{"kind": "X"}]}, "subjects[0].kind"),
        (PERSISTENT_VOLUME, {"spec": {"capacity": {"storage": "1"}, "accessModes": ["ReadWriteOnce"]}}, "spec"),
        (PERSISTENT_VOLUME_CLAIM, {"spec": {"accessModes": ["Any"]}}, "spec.accessModes"),
        (STORAGE_CLASS, {}, "provisioner"),
        (SECRET, {"type": "kubernetes.io/basic-auth"}, "data[username]"),
        (POD, {"spec": {"ephemeralContainers": [{}]}}, "spec.ephemeralContainers"),
        (SECRET, {"type": "kubernetes.io/dockercfg", "stringData": {".dockercfg": "a"}}, "data[.dockercfg]"),
        (SERVICE, {"spec": {"ports": [{"name": "a", "port": 80}, {"name": "b", "port": 80}]}}, "spec.ports[1]"),
        (SECRET, {"stringData": {"..": "a"}}, "data[..]"),
        (SERVICE, {"spec": {"ports": [{"port": 80, "nodePort": 30000}]}}, "spec.ports[0].nodePort"),
        (SERVICE, {"spec": {"ports": [{"port": 80, "targetPort": 99999}]}}, "spec.ports[0].targetPort"),
        (SERVICE, {"spec": {"selector": {"a": "b c"}}}, "spec.selector"),
        (POD_DISRUPTION_BUDGET, {"spec": {"minAvailable": "150%"}}, "spec.minAvailable"),
        (POD, {"spec": {"activeDeadlineSeconds": -1}}, "spec.activeDeadlineSeconds"),
        (POD, {"spec": {"nodeSelector": {"a b": "c"}}}, "spec.nodeSelector"),
        (POD, {"spec": {"volumes": [{"emptyDir": {}, "hostPath": {"path": "/"}}]}}, "spec.volumes[0].hostPath"),
        (POD, {"spec": {"dnsPolicy": "None"}}, "spec.dnsConfig"),
        (
            POD,
            {"spec": {"volumes": [{"secret": {"items": [{"path": "../a"}]}}]}},
            "spec.volumes[0].secret.items[0].path",
        ),
        (
            VALIDATING_WEBHOOK_CONFIGURATION,
            {"webhooks": [{**WEBHOOK, "sideEffects": "Some"}]},
            "webhooks[0].sideEffects",
        ),
        (VALIDATING_WEBHOOK_CONFIGURATION, {"webhooks": [WEBHOOK, WEBHOOK]}, "webhooks[1].name"),
        (MUTATING_WEBHOOK_CONFIGURATION, {"webhooks": [{"name": "check.example.com"}]}, "webhooks[0].clientConfig"),
        (
            LIMIT_RANGE,
            {"spec": {"limits": [{"type": "Pod", "min": {"cpu": 2}, "max": {"cpu": 1}}]}},
            "spec.limits[0].min[cpu]",
        ),
        (PRIORITY_CLASS, {"value": 2 * 10**9}, "value"),
        (INGRESS, {"spec": {}}, "spec"),
        (
            INGRESS,
            {"spec": {"rules": [{"http": {"paths": [{**PATH, "path": "a"}]}}]}},
            "spec.rules[0].http.paths[0].path",
        ),
        (
            NETWORK_POLICY,
            {"spec": {"egress": [{"to": [{"ipBlock": {"cidr": "a"}}]}]}},
            "spec.egress[0].to[0].ipBlock.cidr",
        ),
        (HORIZONTAL_POD_AUTOSCALER, {"spec": {"maxReplicas": 0, "scaleTargetRef": TARGET}}, "spec.maxReplicas"),
        (CERTIFICATE_SIGNING_REQUEST, {"spec": {"request": "YQ==", "usages": ["any"]}}, "spec.signerName"),
        (CERTIFICATE_SIGNING_REQUEST, {"spec": {"request": "YQ==", "usages": ["any"]}}, "spec.request"),
    ],
)
async def test_invalid_fields_are_rejected(api: Api, kind: Kind, body: dict[str, Any], field: str) -> None:
    error = await api.post(kind.path("default"), {"metadata": {"name": "a"}, **body}, expect=422)
    assert field in [cause["field"] for cause in error["details"]["causes"]]


async def test_an_autoscaler_is_the_same_object_in_both_versions(api: Api) -> None:
    memory = {
        "type": "Resource",
        "resource": {"name": "memory", "target": {"type": "Utilization", "averageUtilization": 5}},
    }
    old = {**valid(HORIZONTAL_POD_AUTOSCALER_V1)}
    old["spec"] = {**old["spec"], "targetCPUUtilizationPercentage": 50}
    await api.post(HORIZONTAL_POD_AUTOSCALER_V1.path("default"), old)
    path, old_path = (kind.path("default", "a") for kind in (HORIZONTAL_POD_AUTOSCALER, HORIZONTAL_POD_AUTOSCALER_V1))
    (metric,) = (await api.get(path))["spec"]["metrics"]
    assert metric["resource"]["target"]["averageUtilization"] == 50
    await api.patch(path, {"spec": {"metrics": [metric, memory], "maxReplicas": 9}})
    found = await api.get(old_path)
    assert (found["spec"]["targetCPUUtilizationPercentage"], found["spec"]["maxReplicas"]) == (50, 9)
    await api.patch(old_path, {"spec": {"maxReplicas": 8}})
    assert (await api.get(path))["spec"]["metrics"] == [metric, memory]


async def test_an_event_is_the_same_object_in_both_versions(api: Api) -> None:
    await api.post(EVENT.path("default"), {**valid(EVENT), "message": "text", "reason": "Reason"})
    found = await api.get(EVENT_V1.path("default", "a"))
    assert (found["note"], found["reason"], found["regarding"]["name"]) == ("text", "Reason", "p")
    selected = await api.get(f"{EVENT_V1.path('default')}?fieldSelector=reason%3DReason")
    assert len(selected["items"]) == 1


async def test_a_certificate_is_approved_through_its_subresource(api: Api) -> None:
    path = CERTIFICATE_SIGNING_REQUEST.path(None, "a")
    created = await api.post(CERTIFICATE_SIGNING_REQUEST.path(), valid(CERTIFICATE_SIGNING_REQUEST))
    approved = {"type": "Approved", "status": "True", "reason": "Test"}
    await api.put(f"{path}/approval", {**created, "status": {"conditions": [approved]}})
    table = await api.request_json("GET", path, accept=TABLE)
    assert table["rows"][0]["cells"][-1] == "Approved"


async def test_what_the_cluster_does_not_enforce_causes_a_warning(api: Api) -> None:
    kind = VALIDATING_WEBHOOK_CONFIGURATION
    response = await api.request("POST", kind.path(), valid(kind))
    assert response.status == 201
    assert "webhook" in response.headers["warning"]
    meta = {"name": "a", "labels": {"pod-security.kubernetes.io/warn": "baseline"}}
    assert "Pod Security" in (await api.request("POST", NAMESPACE.path(), {"metadata": meta})).headers["warning"]


async def test_the_size_of_a_secret_is_that_of_its_decoded_data(api: Api) -> None:
    for size_bytes, status in ((2**20 + 1, 422), (2**20, 201)):
        await api.post(SECRET.path("default"), valid(SECRET) | {"stringData": {"a": "x" * size_bytes}}, expect=status)


async def test_the_size_of_a_config_map_counts_bytes(api: Api) -> None:
    too_large = {"metadata": {"name": "a"}, "data": {"a": "€" * 350_000}}
    await api.post("/api/v1/namespaces/default/configmaps", too_large, expect=422)


async def test_empty_fields_are_omitted(api: Api) -> None:
    assert "data" not in await api.post(SECRET.path("default"), valid(SECRET) | {"data": {}})
    assert (await api.post(NODE.path(), valid(NODE) | {"spec": {"taints": [], "unschedulable": False}}))["spec"] == {}


async def test_the_deadline_of_a_pod_can_only_be_shortened(api: Api) -> None:
    await api.post(POD.path("default"), valid(POD))
    for deadline_s, status in ((9, 200), (8, 200), (9, 422)):
        await api.patch(POD.path("default", "a"), {"spec": {"activeDeadlineSeconds": deadline_s}}, expect=status)


async def test_required_fields_of_a_status_get_their_zero_value(api: Api) -> None:
    await api.post(NODE.path(), valid(NODE))
    node = await api.patch(NODE.path(None, "a", "status"), {"status": {"addresses": [{"address": "b"}]}})
    assert node["status"]["addresses"] == [{"address": "b", "type": ""}]


@pytest.mark.parametrize("kind", [CRON_JOB, JOB], ids=lambda kind: kind.kind)
async def test_an_object_needs_a_name(api: Api, kind: Kind) -> None:
    await api.post(kind.path("default"), {**valid(kind), "metadata": {}}, expect=422)


@pytest.mark.parametrize("kind", [POD_TEMPLATE, RESOURCE_QUOTA, STORAGE_CLASS], ids=lambda kind: kind.kind)
async def test_a_deletion_returns_the_object_where_typed_clients_expect_it(api: Api, kind: Kind) -> None:
    await api.post(kind.path("default"), valid(kind))
    assert (await api.delete(kind.path("default", "a")))["kind"] == kind.kind


async def test_an_autoscaler_of_version_1_has_the_default_target(api: Api) -> None:
    await api.post(HORIZONTAL_POD_AUTOSCALER_V1.path("default"), valid(HORIZONTAL_POD_AUTOSCALER_V1))
    (metric,) = (await api.get(HORIZONTAL_POD_AUTOSCALER.path("default", "a")))["spec"]["metrics"]
    assert metric["resource"]["target"]["averageUtilization"] == 80


async def test_a_claim_template_can_be_written_back_with_an_empty_status(api: Api) -> None:
    obj, claim = valid(STATEFUL_SET), {"metadata": {"name": "a"}, **VALID[PERSISTENT_VOLUME_CLAIM]}
    await api.post(STATEFUL_SET.path("default"), obj | {"spec": obj["spec"] | {"volumeClaimTemplates": [claim]}})
    await api.patch(STATEFUL_SET.path("default", "a"), {"spec": {"volumeClaimTemplates": [claim | {"status": {}}]}})


@pytest.mark.parametrize(
    ("container", "field"),
    [
        ({"volumeMounts": [{"name": "v"}]}, "volumeMounts[0].mountPath"),
        ({"volumeMounts": [{"name": "v", "mountPath": "/a"}] * 2}, "volumeMounts[1].mountPath"),
        ({"env": [{"valueFrom": {"fieldRef": {"fieldPath": "a"}}}]}, "env[0].valueFrom.fieldRef.fieldPath"),
        ({"ports": [{"name": "a"}, {"name": "a"}]}, "ports[1].name"),
        ({"resources": {"limits": {"gpu": "1"}}}, "resources.limits[gpu]"),
    ],
)
async def test_invalid_fields_of_a_container_are_rejected(api: Api, container: dict[str, Any], field: str) -> None:
    error = await api.post(POD.path("default"), valid(POD) | {"spec": {"containers": [container]}}, expect=422)
    assert f"spec.containers[0].{field}" in [cause["field"] for cause in error["details"]["causes"]]


async def test_the_node_selector_of_a_gated_pod_can_only_gain_labels(api: Api) -> None:
    await api.post(POD.path("default"), pod("a", schedulingGates=[{"name": "a"}]))
    for selector, status in (({"a": "b"}, 200), ({"c": "d"}, 200), ({"a": "c"}, 422)):
        await api.patch(POD.path("default", "a"), {"spec": {"nodeSelector": selector}}, expect=status)
