"""The schemas of all kinds: types of fields, keys of lists, descriptions.

They are Kubernetes' own OpenAPI definitions. `ha.manual.schemas` extracts them into ``schemas.json``. The schema of a
custom resource comes from its CustomResourceDefinition.
"""

from __future__ import annotations

from functools import cache, lru_cache
from pathlib import Path
from typing import Any, TypeAlias

import orjson

from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.kinds import Kind

Schema: TypeAlias = dict[str, Any]
"""A definition, or the schema of one field. It may refer to a definition with ``$ref``."""

REFERENCE = "#/definitions/"
QUANTITY = "io.k8s.apimachinery.pkg.api.resource.Quantity"
TIME = "io.k8s.apimachinery.pkg.apis.meta.v1.Time"
OBJECT_META = "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta"
MICRO_TIME = "io.k8s.apimachinery.pkg.apis.meta.v1.MicroTime"
_VERSION_FIELD: Schema = {"type": "string", "description": "The group and version of the object's schema."}
_KIND_FIELD: Schema = {"type": "string", "description": "The kind of the object."}


@cache
def load() -> dict[str, Any]:
    """Return the content of the file. The first call takes a millisecond."""
    content: dict[str, Any] = orjson.loads(Path(__file__).with_name("schemas.json").read_bytes())
    return content


def definitions() -> dict[str, Schema]:
    """Return all definitions by name, such as ``io.k8s.api.core.v1.Pod``."""
    found: dict[str, Schema] = load()["definitions"]
    return found


def definition_of(kind: Kind) -> str:
    """Return the name of a kind's definition."""
    if isinstance(kind, CustomKind):
        return ".".join([*reversed(kind.group.split(".")), kind.version, kind.kind])
    return str(load()["kinds"][f"{kind.api_version} {kind.kind}"])


def schema_of(kind: Kind) -> Schema:
    return _schema_of_custom(kind) if isinstance(kind, CustomKind) else definitions()[definition_of(kind)]


@lru_cache(maxsize=128)
def _schema_of_custom(kind: CustomKind) -> Schema:
    """Return the declared schema with the fields that every object has."""
    declared: Schema = kind.declaration["schema"]["openAPIV3Schema"]
    members = {
        "apiVersion": _VERSION_FIELD,
        "kind": _KIND_FIELD,
        "metadata": {"$ref": REFERENCE + OBJECT_META, "description": "Standard object's metadata."},
    }
    names = {"group": kind.group, "version": kind.version, "kind": kind.kind}
    properties = {**(declared.get("properties") or {}), **members}
    return {**declared, "type": "object", "properties": properties, "x-kubernetes-group-version-kind": [names]}


def reference_of(schema: Schema) -> str:
    """Return the name of the definition that a schema refers to, or an empty string."""
    return str(schema.get("$ref", "")).removeprefix(REFERENCE)


def resolve(schema: Schema) -> Schema:
    """Return the definition that a schema refers to, or the schema itself."""
    name = reference_of(schema)
    return definitions()[name] if name else schema
