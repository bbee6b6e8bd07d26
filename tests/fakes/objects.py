"""Random objects that match the schema of their kind. Half of them are valid."""

from __future__ import annotations

from base64 import b64encode
from random import Random
from typing import Any

from ha.model.kube.kinds import (
    ADMISSION_POLICY,
    ADMISSION_POLICY_BINDING,
    API_SERVICE,
    CERTIFICATE_SIGNING_REQUEST,
    CLUSTER_ROLE,
    CLUSTER_ROLE_BINDING,
    CRON_JOB,
    CSI_DRIVER,
    CSI_NODE,
    CSI_STORAGE_CAPACITY,
    CUSTOM_RESOURCE_DEFINITION,
    DAEMON_SET,
    DEPLOYMENT,
    ENDPOINT_SLICE,
    ENDPOINTS,
    EVENT,
    EVENT_V1,
    FLOW_SCHEMA,
    HORIZONTAL_POD_AUTOSCALER,
    HORIZONTAL_POD_AUTOSCALER_V1,
    INGRESS,
    INGRESS_CLASS,
    JOB,
    KINDS,
    LIMIT_RANGE,
    MUTATING_WEBHOOK_CONFIGURATION,
    NETWORK_POLICY,
    NODE,
    PERSISTENT_VOLUME,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    POD_DISRUPTION_BUDGET,
    POD_TEMPLATE,
    PRIORITY_LEVEL,
    REPLICA_SET,
    REPLICATION_CONTROLLER,
    RESOURCE_QUOTA,
    ROLE,
    ROLE_BINDING,
    RUNTIME_CLASS,
    SERVICE,
    STATEFUL_SET,
    STORAGE_CLASS,
    VALIDATING_WEBHOOK_CONFIGURATION,
    VOLUME_ATTACHMENT,
    Kind,
    Object,
)
from ha.model.kube.schemas import MICRO_TIME, QUANTITY, TIME, Schema, reference_of, resolve, schema_of
from tests.fakes.apiserver import deployment, pod
from tests.fakes.crontabs import definition

CHANGED = 0.04
"""The share of fields that `vary` removes, adds or changes."""
PROBE = {"httpGet": {"port": "http"}, "periodSeconds": 5}
RESOURCES = {"requests": {"cpu": "100m", "memory": "1Mi"}, "limits": {"cpu": "1"}}
PORTS = [{"name": "http", "containerPort": 80}]
CONTAINER = {"name": "c", "image": "i", "ports": PORTS, "readinessProbe": PROBE, "resources": RESOURCES}
TEMPLATE = deployment("d")["spec"]["template"]
TASK = {"template": {"spec": {**TEMPLATE["spec"], "restartPolicy": "Never"}}}
REQUEST = b64encode(b"""\
-----BEGIN CERTIFICATE REQUEST-----
MIGNMEECAQAwDjEMMAoGA1UEAwwDYW5uMCowBQYDK2VwAyEA23QVapGSR0KrqM+t
cP25bcME+Ct8iU55nJwwAFTymLKgADAFBgMrZXADQQAmsQuFosa/TT1WjG5c4mIN
1mLSw2PvY6wE4/ex1YFP7e7aoGGUkCI5a9IJhAryFFLG3U/NM+BGyw6k2CSqfrMH
-----END CERTIFICATE REQUEST-----
""").decode()
MODES = ["ReadWriteOnce"]
PATH = {"path": "/", "pathType": "Prefix", "backend": {"service": {"name": "web", "port": {"number": 80}}}}
TARGET = {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"}
RULE = {"verbs": ["get"], "apiGroups": [""], "resources": ["pods"]}
SUBJECTS = [{"kind": "User", "name": "a"}, {"kind": "ServiceAccount", "name": "b", "namespace": "c"}]
WEBHOOK = {
    "name": "check.example.com",
    "clientConfig": {"service": {"namespace": "default", "name": "check"}},
    "rules": [{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}],
    "sideEffects": "None",
    "admissionReviewVersions": ["v1"],
}
VALID: dict[Kind, Object] = {
    POD: pod("p", containers=[CONTAINER], tolerations=[{"operator": "Exists"}]),
    DEPLOYMENT: deployment("d"),
    REPLICA_SET: deployment("d"),
    DAEMON_SET: deployment("d"),
    STATEFUL_SET: deployment("d"),
    REPLICATION_CONTROLLER: {"spec": {"selector": {"app": "d"}, "template": TEMPLATE}},
    JOB: {"spec": TASK},
    CRON_JOB: {"spec": {"schedule": "* * * * *", "jobTemplate": {"spec": TASK}}},
    POD_TEMPLATE: {"template": TEMPLATE},
    POD_DISRUPTION_BUDGET: {"spec": {"minAvailable": 1, "selector": {}}},
    SERVICE: {"spec": {"selector": {"a": "b"}, "ports": [{"port": 80, "targetPort": "http"}]}},
    ENDPOINTS: {"subsets": [{"addresses": [{"ip": "10.0.0.1"}], "ports": [{"port": 80}]}]},
    ENDPOINT_SLICE: {"addressType": "IPv4", "endpoints": [{"addresses": ["10.0.0.1"]}], "ports": [{"port": 80}]},
    NODE: {"status": {"capacity": {"cpu": "1", "memory": "1Gi", "pods": "10"}}},
    EVENT: {"involvedObject": {"namespace": "default", "name": "p"}},
    EVENT_V1: {"regarding": {"namespace": "default", "name": "p"}},
    PERSISTENT_VOLUME: {"spec": {"capacity": {"storage": "1Gi"}, "accessModes": MODES, "hostPath": {"path": "/a"}}},
    PERSISTENT_VOLUME_CLAIM: {"spec": {"accessModes": MODES, "resources": {"requests": {"storage": "1Gi"}}}},
    STORAGE_CLASS: {"provisioner": "example.com/a"},
    LIMIT_RANGE: {"spec": {"limits": [{"type": "Container", "max": {"cpu": "1"}, "min": {"cpu": "1m"}}]}},
    RESOURCE_QUOTA: {"spec": {"hard": {"pods": "3"}}},
    RUNTIME_CLASS: {"handler": "a"},
    INGRESS: {"spec": {"rules": [{"host": "a.example.com", "http": {"paths": [PATH]}}]}},
    INGRESS_CLASS: {"spec": {"controller": "example.com/a"}},
    NETWORK_POLICY: {"spec": {"ingress": [{"from": [{"podSelector": {}}], "ports": [{"port": 80}]}]}},
    HORIZONTAL_POD_AUTOSCALER: {"spec": {"maxReplicas": 3, "scaleTargetRef": TARGET}},
    HORIZONTAL_POD_AUTOSCALER_V1: {"spec": {"maxReplicas": 3, "scaleTargetRef": TARGET}},
    ROLE: {"rules": [RULE]},
    CLUSTER_ROLE: {"rules": [RULE, {"verbs": ["get"], "nonResourceURLs": ["/healthz"]}]},
    ROLE_BINDING: {"roleRef": {"kind": "Role", "name": "r"}, "subjects": SUBJECTS},
    CLUSTER_ROLE_BINDING: {"roleRef": {"kind": "ClusterRole", "name": "r"}, "subjects": SUBJECTS},
    MUTATING_WEBHOOK_CONFIGURATION: {"webhooks": [WEBHOOK]},
    VALIDATING_WEBHOOK_CONFIGURATION: {"webhooks": [WEBHOOK]},
    CERTIFICATE_SIGNING_REQUEST: {"spec": {"request": REQUEST, "signerName": "example.com/a", "usages": ["any"]}},
    API_SERVICE: {"spec": {"group": "a.io", "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}},
    CSI_DRIVER: {"spec": {"tokenRequests": [{"audience": "a"}]}},
    CSI_NODE: {"spec": {"drivers": [{"name": "a", "nodeID": "b"}]}},
    CSI_STORAGE_CAPACITY: {"storageClassName": "a"},
    VOLUME_ATTACHMENT: {"spec": {"attacher": "a", "nodeName": "b", "source": {"persistentVolumeName": "c"}}},
    FLOW_SCHEMA: {"spec": {"priorityLevelConfiguration": {"name": "a"}}},
    PRIORITY_LEVEL: {"spec": {"type": "Exempt"}},
    ADMISSION_POLICY: {"spec": {"matchConstraints": {"resourceRules": WEBHOOK["rules"]}}},
    ADMISSION_POLICY_BINDING: {"spec": {"policyName": "a", "validationActions": ["Deny"]}},
}
STORED = [kind for kind in KINDS if kind.storable]
SCALARS = {
    QUANTITY: ["1", "500m", "1Gi", "-1", "1e3", 2, 0.5],
    TIME: ["2026-01-01T00:00:00Z", "0001-01-01T00:00:00Z", "2026-01-01T00:00:00.5+01:00"],
    MICRO_TIME: ["2026-01-01T00:00:00.000000Z"],
    "int-or-string": [0, 80, "http", "50%"],
    "byte": ["YQ=="],
    "integer": [-1, 0, 1, 2],
    "boolean": [False, True],
    "string": ["", "a", "a", "b", "TCP", "Always", "Exists", "NoExecute", "10.0.0.1", "80", "50%", "IPv4", "a/b"],
    "number": [-1, 0.5, 2],
    "object": [{}],
    "any": [{}, {"type": "string"}, True, 1, "a", ["a"]],
}
"""Values by definition, format or type."""


def draw(schema: Schema, random: Random, depth: int = 0) -> Any:
    """Return a value that matches a schema."""
    definition = resolve(schema)
    match definition:
        case {"properties": dict(members)}:
            share = 0.6 if depth < 5 else min(0.15, 3 / len(members))
            return {key: draw(m, random, depth + 1) for key, m in members.items() if random.random() < share}
        case {"additionalProperties": dict(values)}:
            return {random.choice("abc"): draw(values, random, depth + 1) for _ in range(random.randrange(3))}
        case {"items": dict(items)}:
            return [draw(items, random, depth + 1) for _ in range(random.choice([0, 1, 1, 2]) if depth < 12 else 0)]
    names = (reference_of(schema), definition.get("format"), definition.get("type", "any"))
    return random.choice(next(SCALARS[name] for name in names if name in SCALARS))


def vary(value: Any, schema: Schema, random: Random) -> Any:
    """Change some fields of a value, at any depth. It still matches the schema."""
    if random.random() < CHANGED:
        return draw(schema, random, depth=4)
    match resolve(schema), value:
        case {"properties": dict(members)}, dict():
            kept = {key: vary(inner, members[key], random) for key, inner in value.items() if random.random() > CHANGED}
            added = {key: draw(m, random, depth=4) for key, m in members.items() if random.random() < CHANGED}
            return {**added, **kept}
        case {"items": dict(items)}, list():
            return [vary(item, items, random) for item in value]
    return value


def draw_object(kind: Kind, seed: int) -> Object:
    random = Random(seed)
    members = {key: field for key, field in schema_of(kind)["properties"].items() if key not in {"apiVersion", "kind"}}
    name = f"a{seed}"
    content = VALID.get(kind, {})
    if kind == CUSTOM_RESOURCE_DEFINITION:
        content, name = definition(name), f"{name}.stable.example.com"
    content = {key: value for key, value in content.items() if key in members}
    obj: Object = content | {"metadata": {"labels": {"a": "b"}}}
    if seed % 4:
        obj = vary(obj, {"properties": members}, random)
    meta = {key: value for key, value in obj.get("metadata", {}).items() if key not in {"namespace", "resourceVersion"}}
    return {"kind": kind.kind, "apiVersion": kind.api_version, **obj, "metadata": {**meta, "name": name}}
