"""Discovery: the groups, versions and resources of the API.

Old clients read one document for each group and version. Since 1.26, kubectl reads two *aggregated* documents.
"""

from __future__ import annotations

import base64
import hashlib
import re
from collections.abc import Iterable

import orjson

from ha.model.controlplane.apiserver.subresources import EVICTION, SCALE
from ha.model.kube.kinds import KINDS, NAMESPACE, TOKEN_REQUEST, Kind, Object

OTHER_PATHS = ("/healthz", "/livez", "/metrics", "/openapi/v2", "/openapi/v3", "/readyz")
"""Paths outside the API. The root document lists them."""
_OWN_GROUPS = frozenset(kind.group for kind in KINDS)
_VERSION_NAME = re.compile(r"v(\d+)(?:(alpha|beta)(\d+))?")

_VERSION: Object = {
    "major": "1",
    "minor": "32",
    "gitVersion": "v1.32.0+ha",
    "gitCommit": "",
    "gitTreeState": "clean",
    "buildDate": "1970-01-01T00:00:00Z",
    "goVersion": "",
    "compiler": "cpython",
    "platform": "linux/amd64",
}

_VERBS = ["create", "delete", "deletecollection", "get", "list", "patch", "update", "watch"]
_SUBRESOURCE_VERBS = {
    "attach": ["create", "get"],
    "binding": ["create"],
    "eviction": ["create"],
    "exec": ["create", "get"],
    "finalize": ["update"],
    "log": ["get"],
    "portforward": ["create", "get"],
    "proxy": ["create", "delete", "get", "patch", "update"],
    "token": ["create"],
}
_FOREIGN_KINDS = {"scale": SCALE, "eviction": EVICTION, "token": TOKEN_REQUEST}
_OPTIONS = {
    "attach": "PodAttachOptions",
    "binding": "Binding",
    "exec": "PodExecOptions",
    "portforward": "PodPortForwardOptions",
}
"""Kinds of the core group that a subresource accepts in place of the object."""


class Discovery:
    """The documents for a set of kinds. `address` is the ``ip:port`` of this server."""

    def __init__(self, kinds: Iterable[Kind], address: str) -> None:
        all_kinds = list(kinds)
        groups = _groups_of(all_kinds)
        by_cidr = [{"clientCIDR": "0.0.0.0/0", "serverAddress": address}]
        documents: dict[str, Object] = {
            "/api": {"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": by_cidr},
            "/apis": {
                "kind": "APIGroupList",
                "apiVersion": "v1",
                "groups": [_group(name, kinds) for name, kinds in groups.items() if name],
            },
            "/version": _VERSION,
        }
        for name, members in groups.items():
            if name:
                documents[f"/apis/{name}"] = {"kind": "APIGroup", "apiVersion": "v1", **_group(name, members)}
            for version in _versions(members):
                root = f"/apis/{name}/{version}" if name else f"/api/{version}"
                api_version = f"{name}/{version}" if name else version
                documents[root] = _resource_list(api_version, [k for k in members if k.version == version])
        documents["/"] = {"paths": sorted({*documents, *OTHER_PATHS})}
        self._documents = {path: orjson.dumps(document) for path, document in documents.items()}
        self._aggregated = {
            "/api": [_aggregate("", groups[""])],
            "/apis": [_aggregate(name, members) for name, members in groups.items() if name],
        }

    def document(self, path: str) -> bytes | None:
        """Return the document at a path, or None."""
        return self._documents.get(path) or self._documents.get(path.rstrip("/"))

    def aggregated(self, path: str, version: str) -> bytes | None:
        """Return all groups, versions and resources below ``/api`` or ``/apis`` in one document."""
        if (items := self._aggregated.get(path)) is None:
            return None
        head = {"kind": "APIGroupDiscoveryList", "apiVersion": f"apidiscovery.k8s.io/{version}", "metadata": {}}
        return orjson.dumps({**head, "items": items})


def _groups_of(kinds: list[Kind]) -> dict[str, list[Kind]]:
    """Return the kinds of each group. Clients search a name in this order, so the groups of the server come first."""
    names = sorted({kind.group for kind in kinds}, key=lambda group: (group not in _OWN_GROUPS, group))
    return {name: [kind for kind in kinds if kind.group == name] for name in names}


def _versions(kinds: list[Kind]) -> list[str]:
    """Return the versions of a group, the preferred one first: v2, v1, v1beta1, v1alpha1, then others by name."""

    def priority(version: str) -> tuple[int, int, int, str]:
        parts = _VERSION_NAME.fullmatch(version)
        if parts is None:
            return 0, 0, 0, version
        stability = {None: 3, "beta": 2, "alpha": 1}[parts[2]]
        return -stability, -int(parts[1]), -int(parts[3] or 0), version

    return sorted({kind.version for kind in kinds}, key=priority)


def _group(name: str, kinds: list[Kind]) -> Object:
    listed = [{"groupVersion": f"{name}/{version}", "version": version} for version in _versions(kinds)]
    return {"name": name, "versions": listed, "preferredVersion": listed[0]}


def _aggregate(name: str, kinds: list[Kind]) -> Object:
    versions = [
        {
            "version": version,
            "resources": [_aggregated_resource(k) for k in sorted(kinds, key=_plural) if k.version == version],
            "freshness": "Current",
        }
        for version in _versions(kinds)
    ]
    return {"metadata": {"name": name, "creationTimestamp": None}, "versions": versions}


def _aggregated_resource(kind: Kind) -> Object:
    """Return a resource with its subresources, from the entries of the older documents."""
    resource, *subresources = _resources(kind)
    aggregated: Object = {
        "resource": kind.plural,
        "responseKind": {"group": kind.group, "version": kind.version, "kind": kind.kind},
        "scope": "Namespaced" if kind.namespaced else "Cluster",
        "singularResource": kind.singular,
        **{field: resource[field] for field in ("verbs", "shortNames", "categories") if field in resource},
    }
    if subresources:
        aggregated["subresources"] = [
            {
                "subresource": entry["name"].partition("/")[2],
                "responseKind": {
                    "group": entry.get("group", kind.group),
                    "version": entry.get("version", kind.version),
                    "kind": entry["kind"],
                },
                "verbs": entry["verbs"],
            }
            for entry in subresources
        ]
    return aggregated


def _plural(kind: Kind) -> str:
    return kind.plural


def _resource_list(api_version: str, kinds: list[Kind]) -> Object:
    resources = [r for k in sorted(kinds, key=_plural) for r in _resources(k)]
    listing: Object = {"kind": "APIResourceList", "groupVersion": api_version, "resources": resources}
    return {"kind": "APIResourceList", "apiVersion": "v1", **listing} if "/" in api_version else listing


def _resources(kind: Kind) -> list[Object]:
    resource: Object = {
        "name": kind.plural,
        "singularName": kind.singular,
        "namespaced": kind.namespaced,
        "kind": kind.kind,
        "verbs": _verbs(kind),
    }
    if kind.short_names:
        resource["shortNames"] = list(kind.short_names)
    if kind.categories:
        resource["categories"] = list(kind.categories)
    if kind.storable:
        resource["storageVersionHash"] = _storage_version_hash(kind)
    return [resource, *(_subresource(kind, name) for name in sorted(kind.subresources))]


def _verbs(kind: Kind) -> list[str]:
    if kind.computed:
        return ["get", "list"]
    if not kind.storable:
        return ["create"]
    return [v for v in _VERBS if v != "deletecollection"] if kind == NAMESPACE else _VERBS


def _subresource(kind: Kind, name: str) -> Object:
    resource: Object = {"name": f"{kind.plural}/{name}", "singularName": "", "namespaced": kind.namespaced}
    foreign = _FOREIGN_KINDS.get(name)
    if foreign is not None:
        resource.update(group=foreign.group, version=foreign.version, kind=foreign.kind)
    else:
        resource["kind"] = f"{kind.kind}ProxyOptions" if name == "proxy" else _OPTIONS.get(name, kind.kind)
    resource["verbs"] = _SUBRESOURCE_VERBS.get(name, ["get", "patch", "update"])
    return resource


def _storage_version_hash(kind: Kind) -> str:
    """Return the first eight bytes of the SHA-256 of group/version/kind, as upstream."""
    digest = hashlib.sha256(f"{kind.group}/{kind.version}/{kind.kind}".encode()).digest()
    return base64.b64encode(digest[:8]).decode()
