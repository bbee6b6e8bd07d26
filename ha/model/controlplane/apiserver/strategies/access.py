"""Roles, their bindings, and requests for certificates."""

from __future__ import annotations

from base64 import b64decode
from collections.abc import Iterator, Sequence
from functools import partial

from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.controlplane.apiserver.validation import check_name
from ha.model.kube import errors
from ha.model.kube.component_access import ADMINISTRATORS
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import (
    CERTIFICATE_SIGNING_REQUEST,
    CLUSTER_ROLE,
    CLUSTER_ROLE_BINDING,
    ROLE,
    ROLE_BINDING,
    Kind,
    Object,
)
from ha.model.kube.meta import name_of
from ha.model.kube.selectors import SelectorError, from_label_selector

_GROUP = "rbac.authorization.k8s.io"
_CLIENT_SIGNER = "kubernetes.io/kube-apiserver-client"
_SUBJECTS = ("ServiceAccount", "User", "Group")


def roles() -> list[Strategy]:
    return [
        Strategy(
            kind=kind, name_rule="path-segment", validate=partial(_validate_role, kind), allow_create_on_update=True
        )
        for kind in (ROLE, CLUSTER_ROLE)
    ]


def role_bindings() -> list[Strategy]:
    return [
        Strategy(
            kind=kind,
            name_rule="path-segment",
            default=_default_binding,
            validate=partial(_validate_binding, kind),
            validate_update=_validate_binding_update,
            allow_create_on_update=True,
        )
        for kind in (ROLE_BINDING, CLUSTER_ROLE_BINDING)
    ]


def _validate_role(kind: Kind, role: Object) -> list[Cause]:
    causes = [
        cause for i, rule in enumerate(role.get("rules") or []) for cause in _check_rule(kind, rule, f"rules[{i}]")
    ]
    return [*causes, *_check_aggregation(role["aggregationRule"])] if "aggregationRule" in role else causes


def _check_aggregation(rule: Object) -> Iterator[Cause]:
    path, selectors = "aggregationRule.clusterRoleSelectors", rule.get("clusterRoleSelectors", ())
    if not selectors:
        yield Cause.required(path, "at least one clusterRoleSelector required if aggregationRule is non-nil")
    for i, selector in enumerate(selectors):
        try:
            from_label_selector(selector)
        except SelectorError as error:
            yield Cause.invalid(f"{path}[{i}]", selector, str(error))


def _check_rule(kind: Kind, rule: Object, path: str) -> Iterator[Cause]:
    if not rule.get("verbs"):
        yield Cause.required(f"{path}.verbs", "verbs must contain at least one value")
    if urls := rule.get("nonResourceURLs"):
        if kind == ROLE:
            text = "namespaced rules cannot apply to non-resource URLs"
            yield Cause.invalid(f"{path}.nonResourceURLs", urls, text)
        if rule.get("apiGroups") or rule.get("resources") or rule.get("resourceNames"):
            text = "rules cannot apply to both regular resources and non-resource URLs"
            yield Cause.invalid(f"{path}.nonResourceURLs", urls, text)
        return
    if not rule.get("apiGroups"):
        yield Cause.required(f"{path}.apiGroups", "resource rules must supply at least one api group")
    if not rule.get("resources"):
        yield Cause.required(f"{path}.resources", "resource rules must supply at least one resource")


def _default_binding(binding: Object) -> None:
    reference = binding.setdefault("roleRef", {})
    reference["apiGroup"] = reference.get("apiGroup") or _GROUP
    for subject in binding.get("subjects") or []:
        if subject.get("kind") in {"User", "Group"}:
            subject["apiGroup"] = subject.get("apiGroup") or _GROUP
        elif subject.get("kind") == "ServiceAccount" and (namespace := binding["metadata"].get("namespace")):
            subject.setdefault("namespace", namespace)


def _validate_binding(kind: Kind, binding: Object) -> list[Cause]:
    allowed = ("Role", "ClusterRole") if kind == ROLE_BINDING else ("ClusterRole",)
    causes = [*_check_role_reference(binding["roleRef"], allowed)]
    for i, subject in enumerate(binding.get("subjects") or []):
        causes += _check_subject(subject, f"subjects[{i}]")
    return causes


def _check_role_reference(reference: Object, allowed: Sequence[str]) -> Iterator[Cause]:
    if reference["apiGroup"] != _GROUP:
        yield Cause.unsupported("roleRef.apiGroup", reference["apiGroup"], (_GROUP,))
    if reference.get("kind") not in allowed:
        yield Cause.unsupported("roleRef.kind", reference.get("kind", ""), allowed)
    if name := reference.get("name"):
        yield from check_name("roleRef.name", name, "path-segment")
    else:
        yield Cause.required("roleRef.name")


def _check_subject(subject: Object, path: str) -> Iterator[Cause]:
    kind, group = subject.get("kind", ""), subject.get("apiGroup", "")
    if not subject.get("name"):
        yield Cause.required(f"{path}.name")
    if kind not in _SUBJECTS:
        yield Cause.unsupported(f"{path}.kind", kind, _SUBJECTS)
    elif group != (wanted := "" if kind == "ServiceAccount" else _GROUP):
        yield Cause.unsupported(f"{path}.apiGroup", group, (wanted,))
    if kind == "ServiceAccount" and not subject.get("namespace"):
        yield Cause.required(f"{path}.namespace")


def _validate_binding_update(new: Object, old: Object) -> list[Cause]:
    if new["roleRef"] == old.get("roleRef"):
        return []
    return [Cause.invalid("roleRef", new["roleRef"], "cannot change roleRef")]


def certificate_signing_requests() -> Strategy:
    return Strategy(
        kind=CERTIFICATE_SIGNING_REQUEST,
        prepare_for_create=_prepare_request,
        validate=_validate_request,
        prepare_for_update=_keep_request,
        fields=_request_fields,
        field_names=frozenset({"spec.signerName"}),
    )


def _prepare_request(request: Object) -> None:
    request["status"] = {}
    spec = request.setdefault("spec", {})
    for field in ("username", "uid", "groups", "extra"):
        spec.pop(field, None)


def _validate_request(request: Object) -> list[Cause]:
    spec = request["spec"]
    causes = [Cause.required(f"spec.{field}") for field in ("request", "usages") if not spec.get(field)]
    if spec.get("request") and (problem := _pem_problem(b64decode(spec["request"]))):
        causes.append(Cause.invalid("spec.request", "", problem))
    signer = spec.get("signerName", "")
    if "/" not in signer:
        text = "must be a fully qualified domain and path of the form 'example.com/signer-name'"
        causes.append(Cause.invalid("spec.signerName", signer, text) if signer else Cause.required("spec.signerName"))
    if not causes and signer == _CLIENT_SIGNER:
        _restrict_subject(request)
    return causes


def _restrict_subject(request: Object) -> None:
    """Raise ApiError (403) for the group of administrators. Upstream: the plugin CertificateSubjectRestriction."""
    from cryptography import x509  # noqa: PLC0415  (see `_pem_problem`)

    try:
        subject = x509.load_pem_x509_csr(b64decode(request["spec"]["request"])).subject
        groups = [field.value for field in subject.get_attributes_for_oid(x509.NameOID.ORGANIZATION_NAME)]
    except (ValueError, TypeError) as error:
        raise errors.forbidden(
            CERTIFICATE_SIGNING_REQUEST, name_of(request), f"failed to parse CSR: {error}"
        ) from error
    if ADMINISTRATORS in groups:
        why = f"use of {_CLIENT_SIGNER} signer with {ADMINISTRATORS} group is not allowed"
        raise errors.forbidden(CERTIFICATE_SIGNING_REQUEST, name_of(request), why)


def _pem_problem(pem: bytes) -> str:
    """Return why clients could not parse a certificate request, or an empty string."""
    from cryptography import x509  # noqa: PLC0415  (it needs much memory, and most clusters sign nothing)

    if not pem.lstrip().startswith(b"-----BEGIN CERTIFICATE REQUEST-----"):
        return "PEM block type must be CERTIFICATE REQUEST"
    try:
        x509.load_pem_x509_csr(pem)
    except (ValueError, x509.InvalidVersion):
        return "not a valid certificate request"
    return ""


def _keep_request(new: Object, old: Object) -> None:
    """Only its status changes, through the subresources ``approval`` and ``status``."""
    new["spec"] = old["spec"]


def _request_fields(request: Object) -> Fields:
    return {"spec.signerName": (request.get("spec") or {}).get("signerName", "")}
