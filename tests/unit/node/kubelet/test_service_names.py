"""What containers see of Services."""

from __future__ import annotations

from typing import Any

from ha.node.kubelet.service_names import host_lines, service_variables


def service(name: str, ip: str, namespace: str = "default", **port: object) -> dict[str, Any]:
    return {
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"clusterIP": ip, "ports": [{"port": 80, **port}]},
    }


def test_a_hosts_file_has_short_names_for_one_namespace_only() -> None:
    services = [service("web", "127.9.192.2"), service("db", "127.9.192.3", "other"), service("headless", "None")]
    assert host_lines(services, [], "default") == (
        "127.9.192.2\tweb.default.svc.cluster.local\tweb.default.svc\tweb.default\tweb\n"
        "127.9.192.3\tdb.other.svc.cluster.local\tdb.other.svc\tdb.other\n"
    )


def test_a_headless_service_names_its_ready_pods() -> None:
    alias = {**service("alias", ""), "spec": {"externalName": "db-0.db.default.svc.cluster.local."}}
    endpoints = [{"addresses": [f"1.1.1.{i}"], "hostname": f"db-{i}", "conditions": {"ready": i < 2}} for i in range(3)]
    meta = {"name": "x", "namespace": "default", "labels": {"kubernetes.io/service-name": "db"}}
    text = host_lines([service("db", "None"), alias], [{"metadata": meta, "endpoints": endpoints}], "default")
    found = sorted(f"{words[-1]} {words[0]}" for words in map(str.split, text.splitlines()))
    assert found == ["alias 1.1.1.0", "db 1.1.1.0", "db 1.1.1.1", "db-0.db 1.1.1.0", "db-1.db 1.1.1.1"]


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
