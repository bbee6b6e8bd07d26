"""The forwarding table follows the rules of k8s.io/kubernetes/pkg/proxy."""

from __future__ import annotations

from typing import Any

import pytest

from ha.model.kube.kinds import Object
from ha.model.node.proxy.table import ServicePort, ServicePortName, build_table, cluster_addresses, listening_ports
from ha.world import Address
from tests.unit.model.node.proxy.objects import endpoint, service, slice_

WEB = ServicePortName("default", "web", "", "TCP")


def rule(web: Object, *slices: Object) -> ServicePort:
    return build_table([web], slices, "n1")[WEB]


def external(*endpoints: Object, **spec: Any) -> list[str]:
    return [e.ip for e in rule(service(**spec), slice_(*endpoints)).external]


def test_ready_endpoints_of_all_nodes_are_used() -> None:
    assert external(endpoint("a"), endpoint("b", "n2"), endpoint("c", state="unready")) == ["a", "b"]


def test_terminating_endpoints_are_used_only_if_none_is_ready() -> None:
    terminating, lost = endpoint("b", state="terminating"), endpoint("c", state="lost")
    assert external(endpoint("a"), terminating) == ["a"]
    assert external(endpoint("a", state="unready"), terminating, lost) == ["b"]
    assert external(lost) == []


def test_external_policy_local_uses_endpoints_of_the_node_only() -> None:
    found = rule(service(externalTrafficPolicy="Local"), slice_(endpoint("a"), endpoint("b", "n2")))
    assert ([e.ip for e in found.external], [e.ip for e in found.internal]) == (["a"], ["a", "b"])


def test_policy_local_prefers_terminating_endpoints_to_other_nodes() -> None:
    endpoints = (endpoint("a", state="terminating"), endpoint("b", "n2"))
    assert external(*endpoints, externalTrafficPolicy="Local") == ["a"]


def test_internal_policy_applies_to_the_cluster_ip_only() -> None:
    found = rule(service(internalTrafficPolicy="Local"), slice_(endpoint("a"), endpoint("b", "n2")))
    assert ([e.ip for e in found.external], [e.ip for e in found.internal]) == (["a", "b"], ["a"])


def test_endpoint_without_conditions_is_ready() -> None:
    assert external({"addresses": ["a"]}) == ["a"]


def test_endpoint_in_two_slices_has_the_better_state() -> None:
    slices = [slice_(endpoint("a", state="unready")), slice_(endpoint("a"), name="web-2")]
    for pieces in (slices, slices[::-1]):
        found = rule(service(), *pieces)
        assert [e.ip for e in found.endpoints] == [e.ip for e in found.external] == ["a"]


def test_ports_are_matched_by_name() -> None:
    ports = [{"name": "http", "port": 80, "nodePort": 30080}, {"name": "admin", "port": 81}]
    piece = {**slice_(endpoint("a")), "ports": [{"name": "http", "port": 8080}, {"name": "admin", "port": 9090}]}
    table = build_table([service(ports=ports)], [piece], "n1")
    assert {str(name): [e.address.port for e in found.external] for name, found in table.items()} == {
        "default/web:admin": [9090],
        "default/web:http": [8080],
    }


@pytest.mark.parametrize(
    "web",
    [
        service(clusterIP="None"),
        service(type="ExternalName", externalName="example.com"),
        {
            **service(),
            "metadata": {**service()["metadata"], "labels": {"service.kubernetes.io/service-proxy-name": "x"}},
        },
    ],
)
def test_service_without_cluster_ip_or_with_another_proxy_is_ignored(web: Object) -> None:
    assert build_table([web], [slice_(endpoint("a"))], "n1") == {}


def test_slices_of_other_services_namespaces_and_families_are_ignored() -> None:
    other_namespace = {**slice_(endpoint("b")), "metadata": {**slice_()["metadata"], "namespace": "kube-system"}}
    other_family = {**slice_(endpoint("c"), name="web-6"), "addressType": "IPv6"}
    found = rule(service(), slice_(endpoint("d"), service="api"), other_namespace, other_family)
    assert found.endpoints == []


def test_session_affinity_defaults_to_three_hours() -> None:
    assert rule(service()).affinity_s is None
    assert rule(service(sessionAffinity="ClientIP")).affinity_s == 10800
    config = {"clientIP": {"timeoutSeconds": 5}}
    assert rule(service(sessionAffinity="ClientIP", sessionAffinityConfig=config)).affinity_s == 5


def test_node_listens_on_node_ports_and_its_own_ingress_ports() -> None:
    web = service(node_port=30080, ingress=("10.0.0.1", "10.0.0.2"))
    table = build_table([web], [slice_(endpoint("a"))], "n1")
    assert listening_ports(table, "10.0.0.1") == {30080: WEB, 80: WEB}
    assert listening_ports(table, "10.0.0.3") == {30080: WEB}


def test_node_listens_on_cluster_ips_that_all_nodes_share() -> None:
    table = build_table([service()], [slice_(endpoint("a"))], "n1")
    assert cluster_addresses(table, "10.96.0.0/12") == {Address("10.96.0.9", 80): WEB}
    assert cluster_addresses(table, "127.9.192.0/18") == {}
    assert cluster_addresses(table, "") == {}
    assert cluster_addresses(build_table([service()], [], "n1"), "10.96.0.0/12") == {}


def test_port_without_usable_endpoints_is_closed() -> None:
    web = service(node_port=30080, externalTrafficPolicy="Local")
    assert listening_ports(build_table([web], [slice_(endpoint("a", "n2"))], "n1"), "10.0.0.1") == {}
    assert listening_ports(build_table([web], [slice_(endpoint("a", "n1"))], "n1"), "10.0.0.1") == {30080: WEB}


def test_ingress_in_proxy_mode_is_not_bypassed() -> None:
    web = service(ingress=("10.0.0.1",))
    web["status"]["loadBalancer"]["ingress"][0]["ipMode"] = "Proxy"
    assert listening_ports(build_table([web], [slice_(endpoint("a"))], "n1"), "10.0.0.1") == {}


def test_first_service_by_name_gets_a_shared_port() -> None:
    both = [service(name, ingress=("10.0.0.1",)) for name in ("b", "a")]
    slices = [slice_(endpoint("x"), service=name, name=f"{name}-1") for name in ("a", "b")]
    assert listening_ports(build_table(both, slices, "n1"), "10.0.0.1") == {
        80: ServicePortName("default", "a", "", "TCP")
    }


@pytest.mark.parametrize(
    "malformed",
    [
        {"endpoints": [{"addresses": ["b"], "conditions": "ready"}]},
        {"endpoints": [{"addresses": []}]},
        {"ports": ["http"]},
        {"ports": [{"port": "http"}]},
    ],
    ids=str,
)
def test_malformed_slice_is_ignored(malformed: Object) -> None:
    """Every user of the API can create one, and every kube-proxy reads it."""
    found = rule(service(), slice_(endpoint("a")), {**slice_(endpoint("b"), name="web-2"), **malformed})
    assert [e.ip for e in found.endpoints] == ["a"]
