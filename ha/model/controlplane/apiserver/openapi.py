"""The OpenAPI documents: the schemas of all kinds, and the operations on them.

``kubectl explain`` prints them. ``kubectl apply`` and ``diff`` read how lists are merged, and whether the server
supports ``dryRun`` and ``fieldValidation``. The documents are made on request, because few clients need them. Version 3
has one document for each group and version, and an index with their hashes.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import Any, Literal

import orjson

from ha.model.controlplane.apiserver.enums import add_enums
from ha.model.controlplane.apiserver.openapi_protobuf import encode_openapi
from ha.model.controlplane.apiserver.patching import patch_types
from ha.model.controlplane.apiserver.structural import PRESERVE
from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.schemas import QUANTITY, REFERENCE, Schema, definition_of, definitions, load, schema_of

PATHS = ("/openapi/v2", "/openapi/v3")
_V3_REFERENCE = "#/components/schemas/"
_V3_TYPES: dict[str, list[Schema]] = {
    QUANTITY: [{"type": "string"}, {"type": "number"}],
    "io.k8s.apimachinery.pkg.util.intstr.IntOrString": [{"type": "integer"}, {"type": "string"}],
}
"""Definitions that allow several types. Version 2 calls them strings."""
_V2_MEMBERS = frozenset(
    {"$ref", "additionalProperties", "description", "format", "items", "properties", "required", "type"}
)
_WRITE_PARAMETERS = ("dryRun", "fieldManager", "fieldValidation")
_LIST_PARAMETERS = {
    "fieldSelector": "Restrict the list of returned objects by their fields.",
    "labelSelector": "Restrict the list of returned objects by their labels.",
    "limit": "The maximum number of objects in the response.",
    "watch": "Watch for changes to the described resources.",
}


class OpenApi:
    """The documents for a set of kinds."""

    def __init__(self, kinds: Sequence[Kind]) -> None:
        self._kinds = kinds
        self._definitions = {**definitions(), **{definition_of(k): schema_of(k) for k in kinds if _is_custom(k)}}
        self._definitions |= {_list_name(kind): _list_schema(kind) for kind in kinds if kind.storable}
        self._versions: dict[str, list[Kind]] = {}  # the kinds of each document of version 3, such as apis/apps/v1
        for kind in kinds:
            self._versions.setdefault(f"{'apis' if kind.group else 'api'}/{kind.api_version}", []).append(kind)
        self._documents: dict[str, bytes] = {}

    def document(self, path: str) -> bytes | None:
        """Return the document at a path, or None."""
        exists = path in PATHS or path.removeprefix("/openapi/v3/") in self._versions
        return self._get(path) if exists else None

    def protobuf(self) -> bytes:
        """Return the document of version 2 in protobuf."""
        if "protobuf" not in self._documents:
            self._documents["protobuf"] = encode_openapi(orjson.loads(self._get("/openapi/v2")))
        return self._documents["protobuf"]

    def _get(self, path: str) -> bytes:
        if path not in self._documents:
            self._documents[path] = orjson.dumps(self._make(path))
        return self._documents[path]

    def _make(self, path: str) -> Object:
        if path == "/openapi/v2":
            schemas = {name: _to_v2(schema) for name, schema in self._definitions.items()}
            return {"swagger": "2.0", **_head(self._kinds, version=2), "definitions": schemas}
        if path == "/openapi/v3":
            return {"paths": {name: {"serverRelativeURL": self._address(name)} for name in self._versions}}
        kinds = self._versions[path.removeprefix("/openapi/v3/")]
        return {"openapi": "3.0.0", **_head(kinds, version=3), "components": {"schemas": self._schemas(kinds)}}

    def _address(self, name: str) -> str:
        """Return the address of a document. Clients keep it until its hash changes."""
        path = f"/openapi/v3/{name}"
        return f"{path}?hash={hashlib.sha512(self._get(path)).hexdigest().upper()}"

    def _schemas(self, kinds: list[Kind]) -> dict[str, Schema]:
        schemas: dict[str, Schema] = {}
        todo = [_list_name(kind) if kind.storable else definition_of(kind) for kind in kinds]
        while todo:
            name = todo.pop()
            if name not in schemas:
                schemas[name] = _to_v3(self._definitions[name], todo)
                if name in _V3_TYPES:
                    del schemas[name]["type"]
                    schemas[name]["oneOf"] = _V3_TYPES[name]
        add_enums(schemas)
        return schemas


def _is_custom(kind: Kind) -> bool:
    return isinstance(kind, CustomKind)


def _list_name(kind: Kind) -> str:
    return definition_of(kind).removesuffix(kind.kind) + kind.list_kind


def _list_schema(kind: Kind) -> Schema:
    text, item = {"type": "string"}, {"$ref": REFERENCE + definition_of(kind)}
    meta = {"continue": text, "remainingItemCount": {"type": "integer"}, "resourceVersion": text, "selfLink": text}
    return {
        "type": "object",
        "required": ["items"],
        "properties": {
            "apiVersion": text,
            "items": {"description": f"List of {kind.plural}", "type": "array", "items": item},
            "kind": text,
            "metadata": {"type": "object", "properties": meta},
        },
        "x-kubernetes-group-version-kind": [{"group": kind.group, "version": kind.version, "kind": kind.list_kind}],
    }


def _to_v2(schema: Schema) -> Schema:
    """Return a schema with what version 2 has. A value of several types has none, as upstream."""
    kept = {name: value for name, value in schema.items() if name in _V2_MEMBERS or name.startswith("x-")}
    if schema.get("nullable") or schema.get(PRESERVE):
        return {name: value for name, value in kept.items() if name not in {"type", "format", "items", "properties"}}
    if "properties" in kept:
        kept["properties"] = {name: _to_v2(member) for name, member in schema["properties"].items()}
    for name in ("items", "additionalProperties"):
        if isinstance(schema.get(name), dict):
            kept[name] = _to_v2(schema[name])
        else:
            kept.pop(name, None)
    return kept


def _to_v3(schema: Any, references: list[str]) -> Any:  # noqa: ANN401  (any part of a schema)
    """Convert a schema. Add the definitions that it refers to."""
    if isinstance(schema, list):
        return [_to_v3(item, references) for item in schema]
    if not isinstance(schema, dict):
        return schema
    converted = {key: _to_v3(value, references) for key, value in schema.items() if key != "$ref"}
    if isinstance(schema.get("$ref"), str):
        name = schema["$ref"].removeprefix(REFERENCE)
        references.append(name)
        reference = {"$ref": _V3_REFERENCE + name}
        return {**converted, "allOf": [reference]} if converted else reference
    return converted


def _head(kinds: Sequence[Kind], *, version: Literal[2, 3]) -> Object:
    paths = {path: item for kind in kinds for path, item in _operations(kind, version).items()}
    return {"info": {"title": "Kubernetes", "version": load()["kubernetes"]}, "paths": paths}


def _operations(kind: Kind, version: Literal[2, 3]) -> dict[str, Object]:
    """Return the operations on a collection and on an object."""
    type_ = {"type": "string"} if version == 2 else {"schema": {"type": "string"}}
    parameters = [{"name": name, "in": "query", **type_} for name in _WRITE_PARAMETERS]
    group_version_kind = {"group": kind.group, "version": kind.version, "kind": kind.kind}
    operation = {"x-kubernetes-group-version-kind": group_version_kind, "responses": {"200": {"description": "OK"}}}
    write = {**operation, "parameters": parameters}
    collection = kind.path("-").replace("/-/", "/{namespace}/")
    selection = [{"name": name, "in": "query", "description": text, **type_} for name, text in _LIST_PARAMETERS.items()]
    read = {**operation, "parameters": selection}
    if kind.computed:
        return {collection: {"get": read}, f"{collection}/{{name}}": {"get": operation}}
    if not kind.storable:
        return {collection: {"post": write}}
    content = {name: {"schema": {"type": "object"}} for name in patch_types(kind)}
    patch = write if version == 2 else {**write, "requestBody": {"content": content}}
    return {
        collection: {"get": read, "post": write, "delete": operation},
        f"{collection}/{{name}}": {"get": operation, "put": write, "patch": patch, "delete": operation},
    }
