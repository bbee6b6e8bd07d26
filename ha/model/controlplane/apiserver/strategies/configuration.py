"""ConfigMaps, Secrets and ServiceAccounts. ``immutable`` forbids changes of their data."""

from __future__ import annotations

import base64
import re

import orjson

from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import CONFIG_MAP, SECRET, SERVICE_ACCOUNT, Object
from ha.model.kube.meta import FOREGROUND, ORPHAN, OWNERSHIP_FIELD, annotations_of
from ha.model.kube.tokens import ACCOUNT_NAME, SECRET_TYPE

_KEY = re.compile(r"[-._a-zA-Z0-9]{1,253}")
_KEY_RULE = (
    "a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  "
    "or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')"
)
_DOT_RULE = "must not be '.' or start with '..'"
_REQUIRED_KEYS = {
    "kubernetes.io/dockercfg": (".dockercfg",),
    "kubernetes.io/dockerconfigjson": (".dockerconfigjson",),
    "kubernetes.io/ssh-auth": ("ssh-privatekey",),
    "kubernetes.io/tls": ("tls.crt", "tls.key"),
}
"""By the type of a Secret."""
_BYTES_MAX = 1024 * 1024


def config_maps() -> Strategy:
    return Strategy(
        kind=CONFIG_MAP,
        default=lambda obj: _normalize(obj, "binaryData"),
        validate=lambda obj: _check_data(obj, ("data", "binaryData")),
        validate_update=lambda new, old: _check_immutable(new, old, ("data", "binaryData")),
        fields=_ownership,
        field_names=frozenset({OWNERSHIP_FIELD}),
    )


def service_accounts() -> Strategy:
    return Strategy(
        kind=SERVICE_ACCOUNT, fields=_ownership, field_names=frozenset({OWNERSHIP_FIELD}), returns_deleted=True
    )


def secrets() -> Strategy:
    return Strategy(
        kind=SECRET,
        default=_default_secret,
        validate=_validate_secret,
        validate_update=_validate_secret_update,
        fields=_secret_fields,
        field_names=frozenset({"type", OWNERSHIP_FIELD}),
        has_field_conversion=True,
    )


def _check_data(obj: Object, fields: tuple[str, ...]) -> list[Cause]:
    causes = [
        Cause.invalid(f"{field}[{key}]", key, _DOT_RULE if _KEY.fullmatch(key) else _KEY_RULE)
        for field in fields
        for key in obj.get(field) or {}
        if not _KEY.fullmatch(key) or key == "." or key.startswith("..")  # a key becomes the name of a file
    ]
    if sum(_size_bytes(obj, field) for field in fields) > _BYTES_MAX:
        causes.append(Cause("", "FieldValueTooLong", f"Too long: must have at most {_BYTES_MAX} bytes"))
    return causes


def _size_bytes(obj: Object, field: str) -> int:
    texts = (obj.get(field) or {}).values()
    is_base64 = field == "binaryData" or obj["kind"] == SECRET.kind
    return sum(len(text.rstrip("=")) * 3 // 4 if is_base64 else len(text.encode()) for text in texts)


def _normalize(obj: Object, field: str) -> None:
    """Remove line breaks from base64 and drop an empty ``data``, as upstream does."""
    if obj.get("data") == {}:
        del obj["data"]
    if field in obj:
        obj[field] = {key: text.replace("\r", "").replace("\n", "") for key, text in obj[field].items()}


def _check_immutable(new: Object, old: Object, fields: tuple[str, ...]) -> list[Cause]:
    if not old.get("immutable"):
        return []
    text = "field is immutable when `immutable` is set"
    causes = [] if new.get("immutable") else [Cause.forbidden("immutable", text)]
    return causes + [Cause.forbidden(f, text) for f in fields if (new.get(f) or {}) != (old.get(f) or {})]


def _default_secret(secret: Object) -> None:
    secret["type"] = secret.get("type") or "Opaque"
    _normalize(secret, "data")
    for key, text in (secret.pop("stringData", None) or {}).items():
        secret.setdefault("data", {})[key] = base64.b64encode(text.encode()).decode()


def _validate_secret(secret: Object) -> list[Cause]:
    if secret["type"] == SECRET_TYPE and not annotations_of(secret).get(ACCOUNT_NAME):
        return [Cause.required(f"metadata.annotations[{ACCOUNT_NAME}]")]
    missing = [key for key in _REQUIRED_KEYS.get(secret["type"], ()) if key not in secret.get("data", {})]
    if secret["type"] == "kubernetes.io/basic-auth" and {"username", "password"}.isdisjoint(secret.get("data", {})):
        missing = ["username", "password"]
    causes = _check_data(secret, ("data",)) + [Cause.required(f"data[{key}]") for key in missing]
    return causes or _check_docker_config(secret)


def _check_docker_config(secret: Object) -> list[Cause]:
    if secret["type"] not in ("kubernetes.io/dockercfg", "kubernetes.io/dockerconfigjson"):
        return []
    (key,) = _REQUIRED_KEYS[secret["type"]]
    try:
        orjson.loads(base64.b64decode(secret["data"][key]))
    except orjson.JSONDecodeError:
        return [Cause.invalid(f"data[{key}]", "<secret contents redacted>", "must be JSON")]
    return []


def _validate_secret_update(new: Object, old: Object) -> list[Cause]:
    causes = []
    if new["type"] != old.get("type"):
        causes.append(Cause.invalid("type", new["type"], "field is immutable"))
    return causes + _check_immutable(new, old, ("data",))


def _secret_fields(secret: Object) -> Fields:
    return {"type": secret.get("type", ""), **_ownership(secret)}


def _ownership(obj: Object) -> Fields:
    meta = obj["metadata"]
    waits = not {FOREGROUND, ORPHAN}.isdisjoint(meta.get("finalizers") or ())
    is_owned = meta.get("ownerReferences") or obj.get("type") == SECRET_TYPE  # a token belongs to its ServiceAccount
    return {OWNERSHIP_FIELD: "true" if waits or is_owned else "false"}
