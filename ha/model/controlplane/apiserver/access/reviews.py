"""Reviews: a client asks who a user is, or what it may do. The code that decides on requests also answers these."""

from __future__ import annotations

import msgspec

from ha.model.controlplane.apiserver.access.control import AccessControl
from ha.model.controlplane.apiserver.access.rules import Attributes, User
from ha.model.controlplane.apiserver.access.tokens import ISSUER, InvalidTokenError
from ha.model.controlplane.apiserver.routing import Route
from ha.model.kube import errors
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import (
    SELF_SUBJECT_ACCESS_REVIEW,
    SELF_SUBJECT_REVIEW,
    SELF_SUBJECT_RULES_REVIEW,
    TOKEN_REVIEW,
    Object,
)
from ha.model.kube.tokens import claims_of


async def answer_review(access: AccessControl, route: Route, review: Object) -> Object:
    """Return the review with its status. Raises ApiError."""
    kind, spec = route.kind, review.get("spec") or {}
    await access.catch_up()
    if kind == SELF_SUBJECT_REVIEW:
        status = {"userInfo": msgspec.to_builtins(route.user)}
    elif kind == TOKEN_REVIEW:
        status = _review_token(access, spec)
    elif kind == SELF_SUBJECT_RULES_REVIEW:
        status = _review_rules(access, route.user, spec)
    else:
        status = _review_access(access, route, spec)
    return {"kind": kind.kind, "apiVersion": kind.api_version, "metadata": {}, **review, "status": status}


def _review_token(access: AccessControl, spec: Object) -> Object:
    token, audiences = spec.get("token"), spec.get("audiences") or [ISSUER]
    if not token:
        raise errors.bad_request("token is required for TokenReview in authentication")
    try:
        user = access.tokens.verify(token, audiences)
    except InvalidTokenError as error:
        return {"user": {}, "error": str(error)}
    shared = sorted(set(audiences).intersection(claims_of(token)["aud"]))
    return {"authenticated": True, "user": msgspec.to_builtins(user), "audiences": shared}


def _review_rules(access: AccessControl, user: User, spec: Object) -> Object:
    if not spec.get("namespace"):
        raise errors.bad_request("no namespace on request")
    rules = access.rbac.rules_of(user, spec["namespace"])
    return {
        "resourceRules": [rule for rule in rules if rule.get("resources")],
        "nonResourceRules": [rule for rule in access.rbac.rules_of(user, "") if rule.get("nonResourceURLs")],
        "incomplete": bool(user.node),
        **({"evaluationError": "node authorizer does not support user rule resolution"} if user.node else {}),
    }


def _review_access(access: AccessControl, route: Route, spec: Object) -> Object:
    user, attributes = route.user, _parse_attributes(spec)
    if route.kind != SELF_SUBJECT_ACCESS_REVIEW:
        user = User(spec.get("user", ""), tuple(spec.get("groups", ())))
    if not user.name and not user.groups:
        cause = Cause.invalid("spec.user", "", "at least one of user or group must be specified")
        raise errors.invalid(route.kind, "", [cause])
    if route.kind.namespaced and attributes.namespace != route.namespace:
        raise errors.bad_request(f"spec.resourceAttributes.namespace must match namespace: {route.namespace}")
    reason = access.find_reason(user, attributes)
    return {"allowed": True, "reason": reason} if reason else {"allowed": False}


def _parse_attributes(spec: Object) -> Attributes:
    if ("resourceAttributes" in spec) == ("nonResourceAttributes" in spec):
        raise errors.bad_request("exactly one of nonResourceAttributes or resourceAttributes must be specified")
    if (given := spec.get("nonResourceAttributes")) is not None:
        return Attributes(given.get("verb", ""), path=given.get("path", ""))
    given = spec["resourceAttributes"]
    fields = {name: given.get(name, "") for name in ("verb", "group", "resource", "namespace", "name")}
    if subresource := given.get("subresource"):
        fields["resource"] += f"/{subresource}"
    return Attributes(**fields)
