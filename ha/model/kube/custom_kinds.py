"""The kinds that CustomResourceDefinitions declare, one for each served version."""

from __future__ import annotations

from dataclasses import dataclass, field
from hashlib import sha256

import orjson

from ha.model.kube.conditions import condition_status
from ha.model.kube.kinds import Kind, Object


@dataclass(frozen=True, slots=True, kw_only=True)
class CustomKind(Kind):
    """A kind with its declaration: the member of ``spec.versions``.

    The digest is that of all that defines the kind. So two kinds are equal only if their declarations are.
    """

    declared_singular: str
    declared_list_kind: str
    digest: str
    declaration: Object = field(compare=False, repr=False)

    @property
    def singular(self) -> str:
        return self.declared_singular

    @property
    def list_kind(self) -> str:
        return self.declared_list_kind


def custom_kinds(definition: Object) -> list[CustomKind]:
    """Return the kinds of a CustomResourceDefinition. There are none until its names are accepted."""
    if condition_status(definition, "Established") != "True":
        return []
    spec = definition["spec"]
    names = definition["status"]["acceptedNames"]
    return [
        CustomKind(
            group=spec["group"],
            version=version["name"],
            kind=names["kind"],
            plural=names["plural"],
            namespaced=spec["scope"] == "Namespaced",
            short_names=tuple(names.get("shortNames") or ()),
            subresources=tuple(sorted(version.get("subresources") or {})),
            categories=tuple(names.get("categories") or ()),
            registry=f"{spec['group']}/{names['plural']}",
            declared_singular=names["singular"],
            declared_list_kind=names["listKind"],
            digest=sha256(orjson.dumps([version, names], option=orjson.OPT_SORT_KEYS)).hexdigest(),
            declaration=version,
        )
        for version in spec["versions"]
        if version["served"]
    ]
