"""Users, what they attempt, and the rules that allow it. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import product

import msgspec

from ha.model.kube import errors
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import Kind, Object

AUTHENTICATED = "system:authenticated"
UNAUTHENTICATED = "system:unauthenticated"
_NODE = "system:node:"


class User(msgspec.Struct, frozen=True, omit_defaults=True):
    """An authenticated client, in the form of ``UserInfo``."""

    name: str = msgspec.field(name="username")
    groups: tuple[str, ...] = ()
    uid: str = ""
    extra: dict[str, list[str]] = {}

    @property
    def node(self) -> str:
        """The node of a kubelet. Empty for other users."""
        return self.name.removeprefix(_NODE) if "system:nodes" in self.groups and self.name.startswith(_NODE) else ""


ANONYMOUS = User("system:anonymous", (UNAUTHENTICATED,))


def service_account_user(namespace: str, name: str) -> User:
    groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}", AUTHENTICATED)
    return User(f"system:serviceaccount:{namespace}:{name}", groups)


class Attributes(msgspec.Struct, frozen=True, gc=False):
    """What a user attempts: a verb on a resource, or on a `path` outside of the resources."""

    verb: str
    group: str = ""
    resource: str = ""
    """With its subresource: ``pods/log``."""
    namespace: str = ""
    name: str = ""
    path: str | None = None
    selected_node: str = ""
    """The node to which a field selector limits a list or a watch."""


def forbidden(user: User, attributes: Attributes) -> ApiError:
    """Return upstream's error for a request that no rule allows."""
    cannot = f'User "{user.name}" cannot {attributes.verb}'
    if attributes.path is not None:
        return ApiError(403, "Forbidden", f'forbidden: {cannot} path "{attributes.path}"')
    scope = f'in the namespace "{attributes.namespace}"' if attributes.namespace else "at the cluster scope"
    kind = Kind(attributes.group, "", "", attributes.resource.partition("/")[0], bool(attributes.namespace))
    why = f'{cannot} resource "{attributes.resource}" in API group "{attributes.group}" {scope}'
    return errors.forbidden(kind, attributes.name, why)


def allows(rule: Object, attributes: Attributes) -> bool:
    """Whether a PolicyRule allows an attempt."""
    if not _includes(rule.get("verbs", ()), attributes.verb):
        return False
    if (path := attributes.path) is not None:
        urls = rule.get("nonResourceURLs", ())
        return any(path.startswith(url.rstrip("*")) if url.endswith("*") else path == url for url in urls)
    if not _includes(rule.get("apiGroups", ()), attributes.group):
        return False
    resources, names = rule.get("resources", ()), rule.get("resourceNames")
    if names and not (attributes.name and attributes.name in names):
        return False
    subresource = attributes.resource.partition("/")[2]
    return _includes(resources, attributes.resource) or (subresource != "" and f"*/{subresource}" in resources)


def _includes(values: Sequence[str], value: str) -> bool:
    return value in values or "*" in values


def expand(rule: Object) -> Iterator[Attributes]:
    """Yield each single permission of a rule. Wildcards are not expanded, so only a wildcard covers them."""
    verbs, names = rule.get("verbs", ()), rule.get("resourceNames") or [""]
    for group, resource, name, verb in product(rule.get("apiGroups", ()), rule.get("resources", ()), names, verbs):
        yield Attributes(verb, group, resource, name=name)
    for path, verb in product(rule.get("nonResourceURLs", ()), verbs):
        yield Attributes(verb, path=path)
