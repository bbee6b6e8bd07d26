"""Admission webhooks. The server stores their configurations, so that charts can be installed, but never calls them."""

from __future__ import annotations

from collections.abc import Iterator

from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import MUTATING_WEBHOOK_CONFIGURATION, VALIDATING_WEBHOOK_CONFIGURATION, Object

_NOT_CALLED = "this cluster does not call admission webhooks"
_DEFAULTS = {"failurePolicy": "Fail", "matchPolicy": "Equivalent", "timeoutSeconds": 10}
_SIDE_EFFECTS = ("None", "NoneOnDryRun")
_TIMEOUT_S_MAX = 30


def webhook_configurations() -> list[Strategy]:
    return [
        Strategy(
            kind=kind,
            default=_default_mutating if kind == MUTATING_WEBHOOK_CONFIGURATION else _default,
            validate=_validate,
            warn=lambda _configuration: [_NOT_CALLED],
            generation=True,
        )
        for kind in (MUTATING_WEBHOOK_CONFIGURATION, VALIDATING_WEBHOOK_CONFIGURATION)
    ]


def _default(configuration: Object) -> None:
    for webhook in configuration.get("webhooks") or []:
        for field, value in _DEFAULTS.items():
            webhook.setdefault(field, value)
        webhook.setdefault("namespaceSelector", {})
        webhook.setdefault("objectSelector", {})
        for rule in webhook.get("rules") or []:
            rule.setdefault("scope", "*")
        if service := (webhook.get("clientConfig") or {}).get("service"):
            service.setdefault("port", 443)


def _default_mutating(configuration: Object) -> None:
    _default(configuration)
    for webhook in configuration.get("webhooks") or []:
        webhook.setdefault("reinvocationPolicy", "Never")


def _validate(configuration: Object) -> list[Cause]:
    webhooks = configuration.get("webhooks") or []
    causes = [cause for i, webhook in enumerate(webhooks) for cause in _check(webhook, f"webhooks[{i}]")]
    names = [webhook.get("name", "") for webhook in webhooks]
    causes += [Cause.duplicate(f"webhooks[{i}].name", name) for i, name in enumerate(names) if name in names[:i]]
    return causes


def _check(webhook: Object, path: str) -> Iterator[Cause]:
    name, effects, timeout_s = webhook.get("name", ""), webhook.get("sideEffects", ""), webhook["timeoutSeconds"]
    if name.count(".") < 2:
        yield Cause.invalid(f"{path}.name", name, "should be a domain with at least three segments separated by dots")
    if len({"url", "service"} & (webhook.get("clientConfig") or {}).keys()) != 1:
        yield Cause.required(f"{path}.clientConfig", "exactly one of url or service is required")
    if effects not in _SIDE_EFFECTS:
        yield Cause.unsupported(f"{path}.sideEffects", effects, _SIDE_EFFECTS)
    if not webhook.get("admissionReviewVersions"):
        yield Cause.required(f"{path}.admissionReviewVersions", "must specify one of v1, v1beta1")
    if not 1 <= timeout_s <= _TIMEOUT_S_MAX:
        text = f"the timeout value must be between 1 and {_TIMEOUT_S_MAX} seconds"
        yield Cause.invalid(f"{path}.timeoutSeconds", timeout_s, text)
