"""Uses the official client, ``kubernetes``."""

import json
import sys

from kubernetes import client, config, dynamic, watch
from kubernetes.stream import portforward, stream

config.load_kube_config()
name, definition, custom = sys.argv[1], *map(json.loads, sys.argv[2:])
core, extensions = client.CoreV1Api(), client.ApiextensionsV1Api()

body = client.V1ConfigMap(metadata=client.V1ObjectMeta(name=name), data={"a": "b"})
core.create_namespaced_config_map("default", body)
core.patch_namespaced_config_map(name, "default", {"data": {"c": "d"}})
selector = f"metadata.name={name}"
events = watch.Watch().stream(core.list_namespaced_config_map, "default", field_selector=selector, timeout_seconds=1)
assert [(event["type"], event["object"].data) for event in events] == [("ADDED", {"a": "b", "c": "d"})]
core.delete_namespaced_config_map(name, "default")

container = {"name": "c", "image": "nginx", "readinessProbe": {"tcpSocket": {"port": 80}, "periodSeconds": 1}}
core.create_namespaced_pod("default", {"metadata": {"name": name}, "spec": {"containers": [container]}})
for event in watch.Watch().stream(core.list_namespaced_pod, "default", field_selector=selector, timeout_seconds=30):
    if any(status.ready for status in event["object"].status.container_statuses or []):
        break
assert stream(core.connect_get_namespaced_pod_exec, name, "default", command=["hostname"], stdout=True) == f"{name}\n"
forwarded = portforward(core.connect_get_namespaced_pod_portforward, name, "default", ports="81,80")
forwarded.socket(80).sendall(b"GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n")
assert b"Welcome to nginx!" in forwarded.socket(80).makefile("rb").read()
assert "cannot connect" in forwarded.error(81)
core.delete_namespaced_pod(name, "default")

extensions.create_custom_resource_definition(definition)
for event in watch.Watch().stream(extensions.list_custom_resource_definition, timeout_seconds=10):
    conditions = event["object"].status.conditions or []
    if event["object"].metadata.name == definition["metadata"]["name"] and len(conditions) == 2:
        break
kind = dynamic.DynamicClient(client.ApiClient()).resources.get(api_version="stable.example.com/v1", kind=custom["kind"])
kind.create(body=custom, namespace="default")
applied = {**custom, "spec": {**custom["spec"], "replicas": 3}}
kind.server_side_apply(body=applied, name="a", namespace="default", field_manager="test", force_conflicts=True)
assert kind.get(name="a", namespace="default").spec.replicas == 3
extensions.delete_custom_resource_definition(definition["metadata"]["name"])
