"""Validation that all kinds share: names, labels, owners and finalizers.

`ha.model.controlplane.apiserver.typecheck` checks the types of fields before.

Wording and order of the errors are upstream's (k8s.io/apimachinery/pkg/api/validation and pkg/util/validation).
"""

from __future__ import annotations

import ipaddress
import re
from collections.abc import Callable
from typing import Any, Literal, TypeAlias

from ha.model.kube.errors import Cause
from ha.model.kube.kinds import Object
from ha.model.kube.selectors import is_label_value, is_qualified_name


def prune(value: Any) -> Any:  # noqa: ANN401  (any JSON value)
    """Return the value without null members, at any depth."""
    if isinstance(value, dict):
        return {k: prune(v) for k, v in value.items() if v is not None}
    if isinstance(value, list):
        return [prune(v) for v in value]
    return value


_LABEL = "[a-z0-9]([-a-z0-9]*[a-z0-9])?"
_LABEL_1035 = "[a-z]([-a-z0-9]*[a-z0-9])?"
_SUBDOMAIN = rf"{_LABEL}(\.{_LABEL})*"

_SUBDOMAIN_RULE = (
    "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.', and must start "
    "and end with an alphanumeric character (e.g. 'example.com', regex used for validation is "
    rf"'{_SUBDOMAIN}')"
)
_LABEL_RULE = (
    "a lowercase RFC 1123 label must consist of lower case alphanumeric characters or '-', and must start and end "
    f"with an alphanumeric character (e.g. 'my-name',  or '123-abc', regex used for validation is '{_LABEL}')"
)
_LABEL_1035_RULE = (
    "a DNS-1035 label must consist of lower case alphanumeric characters or '-', start with an alphabetic character, "
    "and end with an alphanumeric character (e.g. 'my-name',  or 'abc-123', regex used for validation is "
    f"'{_LABEL_1035}')"
)
_KEY_RULE = (
    "name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric "
    "character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is "
    "'([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')"
)
_VALUE_RULE = (
    "a valid label must be an empty string or consist of alphanumeric characters, '-', '_' or '.', and must start and "
    "end with an alphanumeric character (e.g. 'MyValue',  or 'my_value',  or '12345', regex used for validation is "
    "'(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?')"
)
_ANNOTATIONS_BYTES_MAX = 256 * 1024


NameRule: TypeAlias = Literal["subdomain", "label", "label-1035", "path-segment"]


def _dns(pattern: str, length_max: int, rule: str) -> Callable[[str], list[str]]:
    compiled = re.compile(pattern)

    def check(name: str) -> list[str]:
        too_long = [f"must be no more than {length_max} characters"] if len(name) > length_max else []
        return too_long + ([] if compiled.fullmatch(name) else [rule])

    return check


def _path_segment(name: str) -> list[str]:
    if name in {".", ".."}:
        return [f"may not be '{name}'"]
    return [f"may not contain '{c}'" for c in "/%" if c in name]


_NAME_RULES: dict[NameRule, Callable[[str], list[str]]] = {
    "subdomain": _dns(_SUBDOMAIN, 253, _SUBDOMAIN_RULE),
    "label": _dns(_LABEL, 63, _LABEL_RULE),
    "label-1035": _dns(_LABEL_1035, 63, _LABEL_1035_RULE),
    "path-segment": _path_segment,
}


def check_name(field: str, name: str, rule: NameRule) -> list[Cause]:
    return [Cause.invalid(field, name, text) for text in _NAME_RULES[rule](name)]


def check_ip(field: str, text: str) -> list[Cause]:
    try:
        ipaddress.ip_address(text)
    except ValueError:
        return [Cause.invalid(field, text, "must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)")]
    return []


def check_labels(field: str, labels: dict[str, str]) -> list[Cause]:
    keys = [Cause.invalid(field, k, _KEY_RULE) for k in labels if not is_qualified_name(k)]
    return keys + [Cause.invalid(field, v, _VALUE_RULE) for v in labels.values() if not is_label_value(v)]


def check_metadata(obj: Object, name_rule: NameRule) -> list[Cause]:
    meta = obj["metadata"]
    causes: list[Cause] = []
    if generate := meta.get("generateName"):
        causes += check_name("metadata.generateName", generate.rstrip("-.") or generate, name_rule)
    if name := meta.get("name"):
        causes += check_name("metadata.name", name, name_rule)
    else:
        causes.append(Cause.required("metadata.name", "name or generateName is required"))
    causes += check_labels("metadata.labels", meta.get("labels") or {})
    causes += _check_annotations(meta.get("annotations") or {})
    causes += _check_owners(meta.get("ownerReferences") or [])
    return causes + [
        Cause.invalid("metadata.finalizers", f, _KEY_RULE)
        for f in meta.get("finalizers") or []
        if not is_qualified_name(f)
    ]


def _check_annotations(annotations: dict[str, str]) -> list[Cause]:
    field = "metadata.annotations"
    causes = [Cause.invalid(field, k, _KEY_RULE) for k in annotations if not is_qualified_name(k.lower())]
    if sum(len(k) + len(v) for k, v in annotations.items()) > _ANNOTATIONS_BYTES_MAX:
        causes.append(Cause(field, "FieldValueTooLong", f"Too long: must have at most {_ANNOTATIONS_BYTES_MAX} bytes"))
    return causes


def _check_owners(owners: list[Object]) -> list[Cause]:
    causes: list[Cause] = []
    for i, owner in enumerate(owners):
        field = f"metadata.ownerReferences[{i}]"
        for name, text in (("apiVersion", "version"), ("kind", "kind"), ("name", "name"), ("uid", "uid")):
            if not owner.get(name):
                causes.append(Cause.invalid(f"{field}.{name}", "", f"{text} must not be empty"))
    if sum(bool(o.get("controller")) for o in owners) > 1:
        text = "Only one reference can have Controller set to true"
        causes.append(Cause.invalid("metadata.ownerReferences", str([o.get("uid") for o in owners]), text))
    return causes


def check_metadata_update(new: Object, old: Object) -> list[Cause]:
    """Forbid new finalizers on an object that is being deleted."""
    if not old["metadata"].get("deletionTimestamp"):
        return []
    before = old["metadata"].get("finalizers") or []
    added = [f for f in new["metadata"].get("finalizers") or [] if f not in before]
    if not added:
        return []
    listed = ", ".join(f'"{f}"' for f in added)
    why = f"no new finalizers can be added if the object is being deleted, found new finalizers []string{{{listed}}}"
    return [Cause.forbidden("metadata.finalizers", why)]
