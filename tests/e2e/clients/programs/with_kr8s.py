"""Uses ``kr8s``."""

import json
import sys

import kr8s
from kr8s.objects import ConfigMap, CustomResourceDefinition, new_class

name, definition, custom = sys.argv[1], *map(json.loads, sys.argv[2:])
config_map = ConfigMap({"metadata": {"name": name}, "data": {"a": "b"}})
config_map.create()
config_map.label({"test": name})
(found,) = kr8s.get("configmaps", label_selector={"test": name})
assert found.data == {"a": "b"}
config_map.delete()

declared = CustomResourceDefinition(definition)
declared.create()
while declared.status.get("conditions") is None:  # the real API server sends null at first, and kr8s then fails
    declared.refresh()
declared.wait("condition=Established", timeout=10)
obj = new_class(custom["kind"], "stable.example.com/v1", namespaced=True)(custom)
obj.create()
obj.patch({"spec": {"replicas": 4}})
obj.refresh()
assert obj.spec.replicas == 4
declared.delete()
