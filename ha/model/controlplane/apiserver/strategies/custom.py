"""CustomResourceDefinitions, and the custom resources that they declare.

Conversion webhooks are not called, so a definition that needs one is rejected.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import partial
from typing import Any

from ha.model.controlplane.apiserver import structural
from ha.model.controlplane.apiserver.strategy import ScalePaths, Strategy
from ha.model.controlplane.apiserver.validation import check_name
from ha.model.kube import errors
from ha.model.kube.conditions import condition_status, with_condition
from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.errors import Cause
from ha.model.kube.jsonpath import JsonPath
from ha.model.kube.kinds import CUSTOM_RESOURCE_DEFINITION, Object
from ha.model.kube.meta import annotations_of

CLEANUP = "customresourcecleanup.apiextensions.k8s.io"
"""The finalizer that holds a definition until its objects are gone."""
_APPROVAL = "api-approved.kubernetes.io"
_PROTECTED_GROUP = re.compile(r"(.*\.)?(k8s|kubernetes)\.io")
_SCOPES = ("Cluster", "Namespaced")
_TYPES = ("array", "boolean", "integer", "number", "object", "string")
_COLUMN_TYPES = ("boolean", "date", "integer", "number", "string")


def custom_resource_definitions() -> Strategy:
    return Strategy(
        kind=CUSTOM_RESOURCE_DEFINITION,
        prepare_for_create=_prepare_definition,
        default=_default_definition,
        validate=_validate_definition,
        validate_update=_validate_definition_update,
        validates_status=True,
        warn=_warn_definition,
        generation=True,
        is_held=lambda definition: condition_status(definition, "Terminating") != "False",
        mark_deleted=_mark_definition_deleted,
    )


def _prepare_definition(definition: Object) -> None:
    versions = (definition.get("spec") or {}).get("versions") or []
    stored = [version.get("name", "") for version in versions if version.get("storage")]
    names = {"plural": "", "kind": ""}
    definition["status"] = {"conditions": [], "acceptedNames": names, "storedVersions": stored}


def _default_definition(definition: Object) -> None:
    spec = definition.setdefault("spec", {})
    names = spec.setdefault("names", {})
    if kind := names.get("kind"):
        names.setdefault("singular", kind.lower())
        names.setdefault("listKind", f"{kind}List")
    spec.setdefault("conversion", {"strategy": "None"})
    for version in spec.get("versions") or []:
        version.setdefault("served", False)
        version.setdefault("storage", False)
        for column in version.get("additionalPrinterColumns") or []:
            column.setdefault("type", "")


def _mark_definition_deleted(definition: Object) -> None:
    meta, status = definition["metadata"], definition.setdefault("status", {})
    meta["finalizers"] = [*(meta.get("finalizers") or []), CLEANUP]
    text = "CustomResourceDefinition marked for deletion; CustomResource deletion will begin soon"
    terminating = {"type": "Terminating", "status": "True", "reason": "InstanceDeletionPending", "message": text}
    status["conditions"] = with_condition(status.get("conditions"), terminating, meta["deletionTimestamp"])


def _validate_definition(definition: Object) -> list[Cause]:
    return [*_check_definition(definition)]


def _check_definition(definition: Object) -> Iterator[Cause]:
    spec, name = definition["spec"], definition["metadata"].get("name", "")
    group, names, versions = spec.get("group", ""), spec["names"], spec.get("versions") or []
    if name != f"{names.get('plural', '')}.{group}":
        yield Cause.invalid("metadata.name", name, 'must be spec.names.plural+"."+spec.group')
    yield from _check_group(group, annotations_of(definition))
    if spec.get("scope") not in _SCOPES:
        yield Cause.unsupported("spec.scope", spec.get("scope", ""), _SCOPES)
    yield from _check_names(names, "spec.names")
    if condition_status(definition, "Established") == "True":
        yield from _check_names(definition["status"].get("acceptedNames") or {}, "status.acceptedNames")
    if sum(version["storage"] for version in versions) != 1:
        text = "must have exactly one version marked as storage version"
        yield Cause.invalid("spec.versions", [version.get("name") for version in versions], text)
    if len({version.get("name") for version in versions}) < len(versions):
        yield Cause.invalid("spec.versions", [v.get("name") for v in versions], "must contain unique version names")
    for i, version in enumerate(versions):
        yield from _check_version(version, f"spec.versions[{i}]")
    if spec["conversion"].get("strategy") != "None" and sum(version["served"] for version in versions) > 1:
        text = "this server does not call conversion webhooks: serve one version, or use the strategy None"
        yield Cause.forbidden("spec.conversion.strategy", text)
    if spec.get("preserveUnknownFields"):
        yield Cause.invalid(
            "spec.preserveUnknownFields",
            True,
            "cannot set to true, set x-preserve-unknown-fields to true in spec.versions[*].schema instead",
        )


def _check_group(group: str, annotations: Mapping[str, str]) -> Iterator[Cause]:
    if not group:
        yield Cause.required("spec.group")
    elif "." not in group:
        yield Cause.invalid("spec.group", group, "should be a domain with at least one dot")
    else:
        yield from check_name("spec.group", group, "subdomain")
    if _PROTECTED_GROUP.fullmatch(group) and not annotations.get(_APPROVAL):
        text = f'protected groups must have approval annotation "{_APPROVAL}"'
        yield Cause.required(f"metadata.annotations[{_APPROVAL}]", text)


def _check_names(names: Object, path: str) -> Iterator[Cause]:
    for field in ("plural", "singular", "kind", "listKind"):
        if name := names.get(field, ""):
            yield from check_name(f"{path}.{field}", name.lower(), "label-1035")
        else:
            yield Cause.required(f"{path}.{field}")
    for field in ("shortNames", "categories"):
        for i, name in enumerate(names.get(field) or []):
            yield from check_name(f"{path}.{field}[{i}]", name, "label-1035")
    if names.get("kind") == names.get("listKind"):
        yield Cause.invalid(f"{path}.listKind", names.get("listKind"), "kind and listKind may not be the same")


def _check_version(version: Object, path: str) -> Iterator[Cause]:
    yield from check_name(f"{path}.name", version.get("name", ""), "label-1035")
    schema = (version.get("schema") or {}).get("openAPIV3Schema")
    if schema is None:
        yield Cause.required(f"{path}.schema.openAPIV3Schema", "schemas are required")
    else:
        causes = [*_check_schema(schema, f"{path}.schema.openAPIV3Schema")]
        yield from causes or _check_compilation(schema, f"{path}.schema.openAPIV3Schema")
    for i, column in enumerate(version.get("additionalPrinterColumns") or []):
        where = f"{path}.additionalPrinterColumns[{i}]"
        if not column.get("name"):
            yield Cause.required(f"{where}.name")
        if column["type"] not in _COLUMN_TYPES:
            yield Cause.unsupported(f"{where}.type", column["type"], _COLUMN_TYPES)
        yield from _check_path(f"{where}.jsonPath", column.get("jsonPath", ""))
    if scale := (version.get("subresources") or {}).get("scale"):
        for field, root in (("specReplicasPath", ".spec."), ("statusReplicasPath", ".status.")):
            if not re.fullmatch(rf"{re.escape(root)}[\w.-]+", scale.get(field, "")):
                text = f"should be a json path under {root[:-1]}"
                yield Cause.invalid(f"{path}.subresources.scale.{field}", scale.get(field, ""), text)


def _check_path(field: str, text: str) -> Iterator[Cause]:
    try:
        JsonPath(text)
    except ValueError as error:
        yield Cause.invalid(field, text, str(error))
    if not text:
        yield Cause.required(field)


def _check_schema(schema: Any, path: str) -> Iterator[Cause]:  # noqa: ANN401  (items may be anything)
    """Require that a schema is structural: every value has a type or an extension in its place."""
    if not isinstance(schema, dict):
        yield Cause.invalid(path, str(schema), "must be a schema")
        return
    type_ = schema.get("type", "")
    if type_ and type_ not in _TYPES:
        yield Cause.unsupported(f"{path}.type", type_, _TYPES)
    if not type_ and not schema.get("x-kubernetes-int-or-string") and not schema.get(structural.PRESERVE):
        yield Cause.required(f"{path}.type", "must not be empty for specified object fields")
    if "$ref" in schema:
        yield Cause.forbidden(f"{path}.$ref", "$ref is not supported")
    if type_ == "array" and "items" not in schema:
        yield Cause.required(f"{path}.items", "must be specified")
    if schema.get("x-kubernetes-list-type") == "map" and not schema.get("x-kubernetes-list-map-keys"):
        yield Cause.required(f"{path}.x-kubernetes-list-map-keys", "must not be empty if x-kubernetes-list-type is map")
    for name, member in (schema.get("properties") or {}).items():
        yield from _check_schema(member, f"{path}.properties[{name}]")
    if "items" in schema:
        yield from _check_schema(schema["items"], f"{path}.items")
    if not isinstance(schema.get("additionalProperties", True), bool):
        yield from _check_schema(schema["additionalProperties"], f"{path}.additionalProperties")


def _check_compilation(schema: Object, path: str) -> Iterator[Cause]:
    try:
        structural.compile_schema(schema)
    except (ValueError, TypeError, AttributeError) as error:
        yield Cause.invalid(path, "", str(error).partition("\n")[0])


def _validate_definition_update(new: Object, old: Object) -> list[Cause]:
    fields = (("scope",), ("group",), ("names", "kind"), ("names", "plural"))
    causes = []
    for path in fields:
        after, before = new["spec"], old["spec"]
        for name in path:
            after, before = after.get(name), before.get(name)
        if after != before:
            causes.append(Cause.invalid(f"spec.{'.'.join(path)}", after, "field is immutable"))
    return causes


def _warn_definition(definition: Object) -> list[str]:
    """Return a warning for each version with rules that the server does not evaluate."""
    return [
        f"spec.versions[{i}]: rules in x-kubernetes-validations are stored, but not evaluated"
        for i, version in enumerate(definition["spec"]["versions"])
        if _has_rules(version["schema"]["openAPIV3Schema"])
    ]


def _has_rules(schema: Object) -> bool:
    children = [*(schema.get("properties") or {}).values(), schema.get("items"), schema.get("additionalProperties")]
    return bool(schema.get("x-kubernetes-validations")) or any(
        _has_rules(child) for child in children if isinstance(child, dict)
    )


def custom_resources(kind: CustomKind, *, terminating: bool) -> Strategy:
    """Return the strategy of a declared kind. While its definition is terminating, no object can be created."""

    def prepare(obj: Object) -> None:
        if terminating:
            why = "create not allowed while custom resource definition is terminating"
            raise errors.forbidden(kind, obj["metadata"].get("name", ""), why)
        if "status" in kind.subresources:
            obj.pop("status", None)

    selectable = [field.get("jsonPath", "").lstrip(".") for field in kind.declaration.get("selectableFields") or ()]
    scale = (kind.declaration.get("subresources") or {}).get("scale")
    deprecation = kind.declaration.get("deprecationWarning") or f"{kind.api_version} {kind.kind} is deprecated"
    return Strategy(
        kind=kind,
        deprecation=deprecation if kind.declaration.get("deprecated") else "",
        prepare_for_create=prepare,
        default=partial(structural.set_defaults, kind),
        validate=partial(structural.validate, kind),
        validates_status=True,
        fields=lambda obj: {path: _field_text(obj, path) for path in selectable},
        field_names=frozenset(selectable),
        scale=ScalePaths(scale["specReplicasPath"], scale["statusReplicasPath"], scale.get("labelSelectorPath") or "")
        if scale
        else ScalePaths(),
        generation=True,
        allow_unconditional_update=False,
    )


def _field_text(value: object, path: str) -> str:
    """Return a field as selectors compare it. A missing one is empty."""
    for name in path.split("."):
        value = value.get(name, "") if isinstance(value, dict) else ""
    return value if isinstance(value, str) else str(value).lower()
