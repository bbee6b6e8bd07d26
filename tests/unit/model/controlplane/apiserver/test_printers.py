from typing import Any

import pytest

from ha.model.controlplane.apiserver.cells import format_duration
from ha.model.controlplane.apiserver.printers import COLUMNS, row_conditions, row_of
from ha.model.kube.kinds import ENDPOINT_SLICE, ENDPOINTS, EVENT, NODE, POD, SERVICE, Kind
from ha.model.kube.meta import parse_time
from tests.fakes.apiserver import pod

NOW_S = parse_time("2026-01-01T00:10:00Z")
READY = {"type": "Ready", "status": "True"}
INITIALIZED = {"type": "Initialized", "status": "True"}
RUNNING = {"name": "c", "state": {"running": {}}, "ready": True, "restartCount": 0}


def cells(kind: Kind, obj: dict[str, Any], *names: str) -> list[Any]:
    row = dict(zip((c.name for c in COLUMNS[kind]), row_of(kind, {"metadata": {}} | obj, NOW_S), strict=True))
    return [row[name] for name in names]


@pytest.mark.parametrize(
    ("duration_s", "text"),
    [
        (-2, "<invalid>"),
        (-1.5, "0s"),
        (0.9, "0s"),
        (119, "119s"),
        (120, "2m"),
        (121, "2m1s"),
        (599, "9m59s"),
        (600, "10m"),
        (3 * 3600 - 1, "179m"),
        (3 * 3600, "3h"),
        (3 * 3600 + 60, "3h1m"),
        (8 * 3600, "8h"),
        (48 * 3600 - 1, "47h"),
        (48 * 3600, "2d"),
        (49 * 3600, "2d1h"),
        (8 * 86400, "8d"),
        (2 * 365 * 86400 - 1, "729d"),
        (2 * 365 * 86400, "2y"),
        (2 * 365 * 86400 + 86400, "2y1d"),
        (8 * 365 * 86400 + 86400, "8y"),
    ],
)
def test_a_duration_has_the_units_of_upstream(duration_s: float, text: str) -> None:
    assert format_duration(duration_s) == text


def _terminated(code: int, **fields: Any) -> dict[str, Any]:
    return {"name": "c", "state": {"terminated": {"exitCode": code, **fields}}, "ready": False, "restartCount": 0}


def _waiting(reason: str) -> dict[str, Any]:
    return {"name": "c", "state": {"waiting": {"reason": reason}}, "ready": False, "restartCount": 0}


@pytest.mark.parametrize(
    ("status", "ready", "text"),
    [
        ({"phase": "Pending"}, "0/1", "Pending"),
        ({"phase": "Failed", "reason": "Evicted"}, "0/1", "Evicted"),
        ({"phase": "Running", "containerStatuses": [RUNNING]}, "1/1", "Running"),
        ({"phase": "Running", "containerStatuses": [_waiting("CrashLoopBackOff")]}, "0/1", "CrashLoopBackOff"),
        ({"phase": "Running", "containerStatuses": [_terminated(137, signal=9)]}, "0/1", "Signal:9"),
        ({"phase": "Running", "containerStatuses": [_terminated(2)]}, "0/1", "ExitCode:2"),
        ({"phase": "Succeeded", "containerStatuses": [_terminated(0, reason="Completed")]}, "0/1", "Completed"),
        (
            {"phase": "Running", "containerStatuses": [_terminated(0, reason="Completed"), RUNNING]},
            "1/1",
            "NotReady",
        ),
        (
            {
                "phase": "Running",
                "containerStatuses": [_terminated(0, reason="Completed"), RUNNING],
                "conditions": [READY],
            },
            "1/1",
            "Running",
        ),
        (
            {
                "phase": "Running",
                "containerStatuses": [_terminated(0, reason="Completed"), _terminated(1, reason="Error"), RUNNING],
            },
            "1/1",
            "Error",
        ),
        (
            {"phase": "Pending", "conditions": [{"type": "PodScheduled", "reason": "SchedulingGated"}]},
            "0/1",
            "SchedulingGated",
        ),
    ],
)
def test_the_status_of_a_pod_is_its_phase_or_why_it_does_not_run(status: Any, ready: str, text: str) -> None:
    assert cells(POD, {**pod("a"), "status": status}, "Ready", "Status") == [ready, text]


@pytest.mark.parametrize(
    ("status", "text"),
    [
        ({"phase": "Running"}, "Terminating"),
        ({"phase": "Succeeded"}, "Succeeded"),
        ({"phase": "Running", "reason": "NodeLost"}, "Unknown"),
    ],
)
def test_the_status_of_a_deleted_pod(status: dict[str, Any], text: str) -> None:
    deleted = {**pod("a"), "metadata": {"deletionTimestamp": "2026-01-01T00:00:00Z"}, "status": status}
    assert cells(POD, deleted, "Status") == [text]


@pytest.mark.parametrize(
    ("first", "second", "text"),
    [
        (_terminated(0), {"state": {"waiting": {"reason": "PodInitializing"}}}, "Init:1/2"),
        (_terminated(0), {"state": {"running": {}}}, "Init:1/2"),
        (_terminated(3), {"state": {"waiting": {}}}, "Init:ExitCode:3"),
        (_waiting("ImagePullBackOff"), {"state": {"waiting": {}}}, "Init:ImagePullBackOff"),
    ],
)
def test_an_init_container_delays_a_pod(first: dict[str, Any], second: dict[str, Any], text: str) -> None:
    status = {"phase": "Pending", "initContainerStatuses": [{**first, "name": "i"}, {**second, "name": "j"}]}
    waiting = {**pod("a", initContainers=[{"name": "i"}, {"name": "j"}]), "status": status}
    assert cells(POD, waiting, "Ready", "Status") == ["0/1", text]


def test_a_sidecar_counts_as_a_container() -> None:
    sidecar = {"name": "s", "restartPolicy": "Always"}
    status = {
        "phase": "Running",
        "conditions": [INITIALIZED],
        "initContainerStatuses": [{**RUNNING, "name": "s", "started": True, "restartCount": 2}],
        "containerStatuses": [{**RUNNING, "restartCount": 1}],
    }
    both = {**pod("a", initContainers=[sidecar]), "status": status}
    assert cells(POD, both, "Ready", "Status", "Restarts") == ["2/2", "Running", "3"]


def test_restarts_include_the_time_of_the_last_one() -> None:
    ends = ["2026-01-01T00:09:00Z", "2026-01-01T00:08:00Z"]
    containers = [{**RUNNING, "restartCount": 2, "lastState": {"terminated": {"finishedAt": end}}} for end in ends]
    status = {"phase": "Running", "containerStatuses": containers}
    assert cells(POD, {**pod("a"), "status": status}, "Restarts") == ["4 (60s ago)"]


def test_rows_of_finished_pods_have_a_condition() -> None:
    assert row_conditions(POD, {"status": {"phase": "Running"}}) == []
    assert [c["reason"] for c in row_conditions(POD, {"status": {"phase": "Failed"}})] == ["Failed"]


def test_details_of_a_pod() -> None:
    gated = pod("a", nodeName="n", readinessGates=[{"conditionType": "Ready"}, {"conditionType": "x/y"}])
    status = {"podIPs": [{"ip": "10.0.0.1"}], "conditions": [READY]}
    names = ("IP", "Node", "Nominated Node", "Readiness Gates")
    assert cells(POD, {**gated, "status": status}, *names) == ["10.0.0.1", "n", "<none>", "1/2"]
    assert cells(POD, pod("a"), *names) == ["<none>"] * 4


@pytest.mark.parametrize(
    ("ready", "spec", "text"),
    [
        ("True", {}, "Ready"),
        ("False", {}, "NotReady"),
        ("Unknown", {"unschedulable": True}, "NotReady,SchedulingDisabled"),
        (None, {}, "Unknown"),
    ],
)
def test_the_status_of_a_node(ready: str | None, spec: dict[str, Any], text: str) -> None:
    conditions = [{"type": "Ready", "status": ready}] if ready else []
    assert cells(NODE, {"spec": spec, "status": {"conditions": conditions}}, "Status") == [text]


def test_the_roles_of_a_node_come_from_its_labels() -> None:
    labels = {"node-role.kubernetes.io/worker": "", "node-role.kubernetes.io/": "", "kubernetes.io/role": "master"}
    assert cells(NODE, {"metadata": {"labels": labels}}, "Roles") == ["master,worker"]
    assert cells(NODE, {}, "Roles") == ["<none>"]


@pytest.mark.parametrize(
    ("spec", "ingress", "external", "ports"),
    [
        ({"type": "ClusterIP"}, [], "<none>", "<none>"),
        ({"type": "NodePort", "externalIPs": ["1.1.1.1", "2.2.2.2"]}, [], "1.1.1.1,2.2.2.2", "<none>"),
        ({"type": "ExternalName", "externalName": "a.example"}, [], "a.example", "<none>"),
        ({"type": "LoadBalancer"}, [], "<pending>", "<none>"),
        (
            {
                "type": "LoadBalancer",
                "externalIPs": ["1.1.1.1"],
                "ports": [
                    {"port": 80, "nodePort": 30080, "protocol": "TCP"},
                    {"port": 53, "protocol": "UDP"},
                ],
            },
            [{"ip": "9.9.9.9"}, {"hostname": "b.example"}],
            "9.9.9.9,b.example,1.1.1.1",
            "80:30080/TCP,53/UDP",
        ),
    ],
)
def test_addresses_and_ports_of_a_service(spec: Any, ingress: Any, external: str, ports: str) -> None:
    service = {"spec": spec, "status": {"loadBalancer": {"ingress": ingress}}}
    assert cells(SERVICE, service, "External-IP", "Port(s)") == [external, ports]


def test_only_some_endpoints_are_listed() -> None:
    addresses = [{"ip": ip} for ip in ("10.0.0.1", "10.0.0.2", "fd00::1")]
    subsets = [{"addresses": addresses, "ports": [{"port": 80}, {"port": 443}]}]
    text = "10.0.0.1:80,10.0.0.2:80,[fd00::1]:80 + 3 more..."
    assert cells(ENDPOINTS, {"subsets": subsets}, "Endpoints") == [text]
    assert cells(ENDPOINTS, {"subsets": [{"addresses": addresses[:1]}]}, "Endpoints") == ["10.0.0.1"]
    assert cells(ENDPOINTS, {}, "Endpoints") == ["<none>"]


def test_ports_and_endpoints_of_a_slice() -> None:
    ports = [{"port": 80}, {"name": "all"}, {}]
    endpoints = [{"addresses": [ip]} for ip in ("10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4")]
    found = cells(ENDPOINT_SLICE, {"ports": ports, "endpoints": endpoints}, "Ports", "Endpoints")
    assert found == ["80,all,*", "10.0.0.1,10.0.0.2,10.0.0.3 + 1 more..."]
    assert cells(ENDPOINT_SLICE, {}, "Ports", "Endpoints") == ["<unset>"] * 2


def test_an_event_has_old_or_new_fields() -> None:
    names = ("Last Seen", "Object", "Source", "Message", "First Seen", "Count")
    old = {
        "involvedObject": {"kind": "Pod", "name": "a"},
        "source": {"component": "kubelet", "host": "n"},
        "message": " started\n",
        "firstTimestamp": "2026-01-01T00:00:00Z",
        "lastTimestamp": "2026-01-01T00:09:00Z",
        "count": 7,
    }
    assert cells(EVENT, old, *names) == ["60s", "pod/a", "kubelet, n", "started", "10m", 7]
    new = {
        "involvedObject": {"kind": "Node"},
        "reportingComponent": "example.com/c",
        "eventTime": "2026-01-01T00:05:00.000000Z",
    }
    assert cells(EVENT, new, *names) == ["5m", "node", "example.com/c", "", "5m", 1]
    series = {"series": {"count": 3, "lastObservedTime": "2026-01-01T00:09:30.000000Z"}}
    assert cells(EVENT, new | series, "Last Seen", "First Seen", "Count") == ["30s", "5m", 3]
