"""Role-based access control: the rules of a user, and the check that users grant only what they hold.

Bindings are indexed by subject. The first request after a change rebuilds the index. While the watch cache has
no ClusterRoleBinding, the standard ones apply. So components are not rejected while a server or the cluster starts.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice
from typing import NamedTuple

from ha.model.controlplane.apiserver.access import standard_roles
from ha.model.controlplane.apiserver.access.rules import Attributes, User, allows, expand, service_account_user
from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.kube import errors
from ha.model.kube.kinds import CLUSTER_ROLE, CLUSTER_ROLE_BINDING, ROLE, ROLE_BINDING, Kind, Object
from ha.model.kube.meta import labels_of, name_of, object_key

_PERMISSIONS_MAX = 10_000
"""Limits the work for one role. A short rule can stand for billions of permissions."""


class _Grant(NamedTuple):
    rules: Sequence[Object]
    reason: str


class Rbac:
    def __init__(self, cache: WatchCache) -> None:
        self._caches = [cache.caches[kind] for kind in (CLUSTER_ROLE, ROLE, CLUSTER_ROLE_BINDING, ROLE_BINDING)]
        self._cursors: list[int] = []
        self._rules: dict[tuple[str, str], Sequence[Object]] = {}  # by namespace and name of the role
        self._grants: dict[tuple[str, str, str], list[_Grant]] = {}  # by namespace, "User" or "Group", and name

    def find_reason(self, user: User, attributes: Attributes) -> str:
        """Return which binding allows an attempt, or an empty string."""
        for grant in self._grants_of(user, attributes.namespace):
            for rule in grant.rules:
                if allows(rule, attributes):
                    return grant.reason
        return ""

    def rules_of(self, user: User, namespace: str) -> list[Object]:
        return [rule for grant in self._grants_of(user, namespace) for rule in grant.rules]

    def _grants_of(self, user: User, namespace: str) -> Iterable[_Grant]:
        self._refresh()
        for scope in ("", namespace) if namespace else ("",):
            yield from self._grants.get((scope, "User", user.name), ())
            for group in user.groups:
                yield from self._grants.get((scope, "Group", group), ())

    def _refresh(self) -> None:
        cursors = [cache.end for cache in self._caches]
        if cursors == self._cursors:
            return
        cluster_roles, roles, cluster_bindings, bindings = (cache.objects() for cache in self._caches)
        if not cluster_bindings:
            cluster_roles, cluster_bindings = standard_roles.ROLES + cluster_roles, standard_roles.BINDINGS
        self._rules = {object_key(role): role.get("rules", ()) for role in cluster_roles + roles}
        self._grants = {}
        for binding in cluster_bindings + bindings:
            rules = self._rules.get(_role_key(binding), ())
            for subject in binding.get("subjects", ()):
                kind, name = subject["kind"], subject["name"]
                if kind == "ServiceAccount":
                    kind, name = "User", service_account_user(subject["namespace"], name).name
                grant = _Grant(rules, _describe_binding(binding, subject))
                self._grants.setdefault((object_key(binding)[0], kind, name), []).append(grant)
        self._cursors = cursors

    def prevent_escalation(self, user: User, kind: Kind, new: Object, old: Object | None) -> None:
        """Raise ApiError if a role or a binding grants more than the user who writes it holds."""
        if old is not None and _effect(new) == _effect(old):
            return
        namespace, name = object_key(new)
        if kind in (ROLE, CLUSTER_ROLE):
            if self.find_reason(user, Attributes("escalate", kind.group, kind.plural, namespace, name)):
                return
            if "aggregationRule" in new or "aggregationRule" in (old or {}):
                raise errors.forbidden(kind, name, "must have cluster-admin privileges to use the aggregationRule")
            self._require_held(user, kind, new, new.get("rules", ()))
            return
        key = _role_key(new)
        role_kind = ROLE if key[0] else CLUSTER_ROLE
        if self.find_reason(user, Attributes("bind", kind.group, role_kind.plural, namespace, key[1])):
            return
        if key not in self._rules:
            raise errors.not_found(role_kind, key[1])
        self._require_held(user, kind, new, self._rules[key])

    def _require_held(self, user: User, kind: Kind, obj: Object, rules: Sequence[Object]) -> None:
        namespace, name = object_key(obj)
        held = self.rules_of(user, namespace)
        wanted = list(islice((one for rule in rules for one in expand(rule)), _PERMISSIONS_MAX + 1))
        if len(wanted) > _PERMISSIONS_MAX:
            why = f"granting more than {_PERMISSIONS_MAX} permissions requires the verb escalate or bind"
            raise errors.forbidden(kind, name, why)
        if missing := [one for one in wanted if not any(allows(rule, one) for rule in held)]:
            who = f'user "{user.name}" (groups={_quote(user.groups)})'
            why = f"{who} is attempting to grant RBAC permissions not currently held:\n{_describe_permissions(missing)}"
            raise errors.forbidden(kind, name, why)


def _role_key(binding: Object) -> tuple[str, str]:
    reference = binding["roleRef"]
    return object_key(binding)[0] if reference["kind"] == ROLE.kind else "", reference["name"]


def _effect(obj: Object) -> Object:
    """Return the parts of a role or a binding that affect access. Labels select roles for aggregation."""
    return {**obj, "metadata": labels_of(obj)}


def _describe_binding(binding: Object, subject: Object) -> str:
    namespace, role = object_key(binding)[0], binding["roleRef"]
    source = (
        f'RoleBinding "{name_of(binding)}/{namespace}"' if namespace else f'ClusterRoleBinding "{name_of(binding)}"'
    )
    name = f"{subject['name']}/{subject['namespace']}" if subject["kind"] == "ServiceAccount" else subject["name"]
    return f'RBAC: allowed by {source} of {role["kind"]} "{role["name"]}" to {subject["kind"]} "{name}"'


def _describe_permissions(permissions: Iterable[Attributes]) -> str:
    """Return one line per resource or path, in upstream's format."""
    verbs: dict[str, list[str]] = {}
    for one in permissions:
        names = f', ResourceNames:["{one.name}"]' if one.name else ""
        resource = f'APIGroups:["{one.group}"], Resources:["{one.resource}"]{names}'
        verbs.setdefault(resource if one.path is None else f'NonResourceURLs:["{one.path}"]', []).append(one.verb)
    return "\n".join(f"{{{target}, Verbs:{_quote(verbs[target])}}}" for target in sorted(verbs))


def _quote(words: Iterable[str]) -> str:
    return "[" + " ".join(f'"{word}"' for word in words) + "]"
