"""The operator reconciles every object, although its active replica and a control plane die."""

import time
from collections.abc import Callable
from functools import partial

import pytest
from kubernetes import client, config
from urllib3.exceptions import HTTPError

import ha

GREETINGS = {"group": "example.com", "version": "v1", "namespace": "default", "plural": "greetings"}
APPLY = {"_content_type": "application/apply-patch+yaml", "field_manager": "test"}
TIMEOUT = {"_request_timeout": 2}


def eventually(check: Callable[[], object], timeout_s: float = 90) -> None:
    """Repeat a check until it passes. Requests may fail during a failover."""
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            check()
        except (AssertionError, client.ApiException, HTTPError):
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)
        else:
            return


def write(api: client.CustomObjectsApi, names: dict[str, str]) -> None:
    """Create or change Greetings. An apply can be repeated safely if its response is lost."""
    for key, name in names.items():
        body = {"apiVersion": "example.com/v1", "kind": "Greeting", "metadata": {"name": key}, "spec": {"name": name}}
        eventually(partial(api.patch_namespaced_custom_object, name=key, body=body, **GREETINGS, **APPLY, **TIMEOUT))


def assert_reconciled(api: client.CustomObjectsApi, names: dict[str, str], replica: str | None = None) -> None:
    items = api.list_namespaced_custom_object(**GREETINGS, **TIMEOUT)["items"]
    statuses = {item["metadata"]["name"]: item.get("status", {}) for item in items}
    for key, name in names.items():
        assert statuses[key].get("message") == f"Hello, {name}!"
        assert replica in (None, statuses[key]["replica"])


def assert_peers(api: client.CustomObjectsApi, replicas: set[str]) -> None:
    peering = api.get_cluster_custom_object("kopf.dev", "v1", "clusterkopfpeerings", "greeter", **TIMEOUT)
    assert set(peering.get("status", {})) == replicas


@pytest.mark.ha("cluster.yaml", timings="fast")
def test_failover(ha_cluster: ha.Cluster) -> None:
    active, standby = "worker-2", "worker-1"  # by their priority
    with config.new_client_from_config(str(ha_cluster.kubeconfig)) as connection:
        api = client.CustomObjectsApi(connection)
        eventually(lambda: assert_peers(api, {active, standby}))
        before = {f"old-{i}": "world" for i in range(5)}
        write(api, before)
        eventually(lambda: assert_reconciled(api, before))

        with ha_cluster.inject("kill", active), ha_cluster.inject("kill", "etcd-leader"):
            during = dict.fromkeys(before, "again") | {f"new-{i}": "failover" for i in range(5)}
            write(api, during)
            eventually(lambda: assert_reconciled(api, during, standby))

        ha_cluster.wait_healthy()
        eventually(lambda: assert_peers(api, {active, standby}))
        after = dict.fromkeys(during, "recovery")
        write(api, after)
        eventually(lambda: assert_reconciled(api, after))
