"""Resolves the path of a request. Upstream: RequestInfoFactory."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from urllib.parse import quote, urlencode

from msgspec import Struct
from msgspec.structs import replace

from ha.http import Request
from ha.model.controlplane.apiserver.access.rules import ANONYMOUS, User
from ha.model.kube import errors
from ha.model.kube.kinds import NAMESPACE, Kind

_ALLOWED: Mapping[tuple[bool, str], frozenset[str]] = {
    (False, ""): frozenset({"GET", "POST", "DELETE"}),
    (True, ""): frozenset({"GET", "PUT", "PATCH", "DELETE"}),
    (True, "status"): frozenset({"GET", "PUT", "PATCH"}),
    (True, "scale"): frozenset({"GET", "PUT", "PATCH"}),
    (True, "approval"): frozenset({"GET", "PUT", "PATCH"}),
    (True, "binding"): frozenset({"POST"}),
    (True, "eviction"): frozenset({"POST"}),
    (True, "ephemeralcontainers"): frozenset({"GET", "PUT", "PATCH"}),
    (True, "finalize"): frozenset({"PUT"}),
    (True, "token"): frozenset({"POST"}),
    (True, "log"): frozenset({"GET"}),
    (True, "exec"): frozenset({"GET", "POST"}),
    (True, "attach"): frozenset({"GET", "POST"}),
    (True, "portforward"): frozenset({"GET", "POST"}),
    (True, "proxy"): frozenset({"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"}),
}
_WATCH_PATH = re.compile(r"(/api/v1|/apis/[^/]+/[^/]+)/watch((?:/namespaces/[^/]+)?/[^/]+)(?:/([^/]+))?/?")


def rewrite_watch(request: Request) -> Request:
    """Turn a request for a legacy path, such as ``/api/v1/watch/nodes/a``, into a watch of the collection."""
    match = _WATCH_PATH.fullmatch(request.path)
    if match is None or request.method != "GET":
        return request
    query = {**request.query, "watch": "true"}
    if match[3]:
        query["fieldSelector"] = ",".join(filter(None, [query.get("fieldSelector"), f"metadata.name={match[3]}"]))
    return replace(request, target=f"{quote(match[1] + match[2])}?{urlencode(query)}")


class Route(Struct, frozen=True):
    """A collection, an object or a subresource. A collection has no name. Namespace None: all namespaces."""

    kind: Kind
    namespace: str | None
    name: str | None
    subresource: str = ""
    proxied_path: str = ""
    """The path after the subresource ``proxy``, without the first slash."""
    user: User = ANONYMOUS
    """The user who sent the request."""

    def require(self, method: str) -> None:
        """Raise ApiError (405) if the path does not support the method."""
        allowed = _ALLOWED.get((self.name is not None, self.subresource), frozenset())
        if self.kind.computed:
            allowed = frozenset({"GET"})
        elif not self.kind.storable:
            allowed = frozenset({"POST"})
        elif self.name is None and self.kind.namespaced and self.namespace is None:
            allowed = frozenset({"GET"})
        elif self.name is None and self.kind == NAMESPACE:
            allowed -= {"DELETE"}
        if method not in allowed:
            raise errors.method_not_allowed()


class Router:
    def __init__(self, kinds: Sequence[Kind]) -> None:
        self._kinds = {(k.group, k.version, k.plural): k for k in kinds}
        self._versions = {(k.group, k.version) for k in kinds}

    def resolve(self, path: str, user: User = ANONYMOUS) -> Route | None:
        """Return None for a path outside the API. Raises ApiError (404) if the group has no such resource."""
        match path.strip("/").split("/"):
            case ["api", version, *rest] if rest:
                group = ""
            case ["apis", group, version, *rest] if rest:
                pass
            case _:
                return None
        if (group, version) not in self._versions:
            return None
        route = self._route(group, version, rest, user)
        if route is None:
            raise errors.no_such_resource()
        return route

    def _route(self, group: str, version: str, rest: list[str], user: User) -> Route | None:
        if rest[0] == "namespaces" and len(rest) >= 3 and rest[2] not in NAMESPACE.subresources:
            namespace: str | None = rest[1]
            rest = rest[2:]
        else:
            namespace = None
        kind = self._kinds.get((group, version, rest[0]))
        if kind is None or (namespace is not None and not kind.namespaced):
            return None
        name = rest[1] if len(rest) > 1 else None
        subresource = rest[2] if len(rest) > 2 else ""
        if len(rest) > 3 and subresource != "proxy":
            return None
        if name is not None and kind.namespaced and namespace is None:
            return None
        if subresource and subresource not in kind.subresources:
            return None
        return Route(kind, namespace, name, subresource, "/".join(rest[3:]), user)
