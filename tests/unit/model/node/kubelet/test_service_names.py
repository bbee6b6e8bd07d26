"""What containers see of Services."""

from __future__ import annotations

from typing import Any

from ha.model.node.kubelet.service_names import resolver_files, service_variables


def service(name: str, ip: str, namespace: str = "default", **port: object) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"clusterIP": ip, "ports": [{"port": 80, **port}]},
    }


def test_the_resolver_follows_the_policy_and_the_configuration_of_the_pod() -> None:
    def resolver(**spec: object) -> list[str]:
        pod = {"metadata": {"name": "a", "namespace": "shop"}, "spec": spec}
        return resolver_files(pod, "127.9.1.2", "127.9.0.10")["/etc/resolv.conf"].splitlines()

    search = "search shop.svc.cluster.local svc.cluster.local cluster.local"
    assert resolver() == [search, "options ndots:5", "nameserver 127.9.0.10"]
    assert resolver(hostNetwork=True) == resolver(dnsPolicy="Default") == []
    config = {"nameservers": ["192.0.2.1"], "options": [{"name": "ndots", "value": "2"}, {"name": "edns0"}]}
    assert resolver(dnsPolicy="None", dnsConfig=config) == ["options ndots:2 edns0", "nameserver 192.0.2.1"]


def test_service_variables_are_those_of_kubernetes() -> None:
    """The example of the Kubernetes documentation, "Service", section "Environment variables"."""
    assert service_variables([service("redis-primary", "10.0.0.11", port=6379), service("headless", "None")]) == {
        "REDIS_PRIMARY_SERVICE_HOST": "10.0.0.11",
        "REDIS_PRIMARY_SERVICE_PORT": "6379",
        "REDIS_PRIMARY_PORT": "tcp://10.0.0.11:6379",
        "REDIS_PRIMARY_PORT_6379_TCP": "tcp://10.0.0.11:6379",
        "REDIS_PRIMARY_PORT_6379_TCP_PROTO": "tcp",
        "REDIS_PRIMARY_PORT_6379_TCP_PORT": "6379",
        "REDIS_PRIMARY_PORT_6379_TCP_ADDR": "10.0.0.11",
    }
