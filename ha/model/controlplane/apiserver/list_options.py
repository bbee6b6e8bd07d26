"""The options of list and watch requests: which objects, at which revision, how many.

The rules for ``resourceVersion``, ``resourceVersionMatch``, ``limit`` and ``continue`` are those of the Kubernetes API
documentation ("Resource versions", "Semantics for get, list and watch").
"""

from __future__ import annotations

import base64
import binascii
import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Literal, TypeAlias

import msgspec

from ha.model.controlplane.apiserver.cache import Entry
from ha.model.controlplane.apiserver.negotiation import go_json_error
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube import errors
from ha.model.kube.errors import ApiError, Cause
from ha.model.kube.kinds import Kind
from ha.model.kube.selectors import FieldSelector, Selector, SelectorError, parse_fields, parse_labels

Freshness: TypeAlias = Literal["recent", "any", "not-older", "exact", "continue"]
_LIST_OPTIONS = Kind("meta.k8s.io", "v1", "ListOptions", "listoptions", namespaced=False)
_TOKEN_VERSION = "meta.k8s.io/v1"  # noqa: S105  (the name of a format)


@dataclass(frozen=True, slots=True)
class Selection:
    """The objects of a kind whose path begins with `prefix` and that the selectors match."""

    prefix: str
    path: str | None
    """Set if only the object at this path can match."""
    labels: Selector
    fields: FieldSelector

    def matches(self, entry: Entry) -> bool:
        """Whether the selectors match an object. The caller checks the path."""
        return self.fields.matches(entry.fields) and self.labels.matches(entry.labels)

    @property
    def has_selectors(self) -> bool:
        return bool(self.fields) or bool(self.labels)


class ContinueToken(msgspec.Struct, frozen=True):
    """Where a list continues: at `start` below the prefix of the selection.

    Revision -1 continues with the current state, which may be inconsistent with the earlier pages.
    """

    revision: int
    start: str

    def encode(self) -> str:
        """Return the token in upstream's format."""
        body = msgspec.json.encode({"v": _TOKEN_VERSION, "rv": self.revision, "start": self.start})
        return base64.urlsafe_b64encode(body).rstrip(b"=").decode()

    @classmethod
    def decode(cls, token: str) -> ContinueToken:
        """Raises ApiError (400)."""
        try:
            raw = base64.urlsafe_b64decode(token + "=" * (-len(token) % 4))
        except (binascii.Error, ValueError) as error:
            raise _bad_token("illegal base64 data") from error
        try:
            body = json.loads(raw.decode("latin-1"))
        except (RecursionError, ValueError) as error:
            raise _bad_token(go_json_error(raw)) from error
        match body:
            case {"v": "meta.k8s.io/v1", "rv": int(revision), "start": str(start)} if start and revision:
                if any(part in {".", ".."} for part in start.split("/")):
                    raise _bad_token(start)
                return cls(revision, start)
            case {"v": "meta.k8s.io/v1"}:
                raise errors.bad_request(
                    "invalid continue token: continue key is not valid: incorrect encoded start resourceVersion "
                    "(version meta.k8s.io/v1)",
                )
        version = body.get("v", "") if isinstance(body, dict) else ""
        raise _bad_token(f'server does not recognize this encoded version "{version}"')


def _bad_token(why: str) -> ApiError:
    return errors.bad_request(f"invalid continue token: continue key is not valid: {why}")


@dataclass(frozen=True, slots=True)
class ListOptions:
    label_selector: str = ""
    field_selector: str = ""
    limit: int = 0
    continue_: str = ""
    resource_version: str = ""
    resource_version_match: str = ""
    watch: bool = False
    timeout_s: int | None = None
    bookmarks: bool = False
    send_initial_events: bool | None = None

    @property
    def freshness(self) -> Freshness:
        """How recent the response must be, by the table in the API documentation."""
        if self.continue_:
            return "continue"
        if self.resource_version == "":
            return "recent"
        if self.resource_version_match == "Exact":
            return "exact"
        if self.resource_version == "0":
            return "any"
        return "exact" if self.limit and not self.resource_version_match else "not-older"


def parse_list_options(query: Mapping[str, str]) -> ListOptions:
    """Decode and validate a query. Raises ApiError."""
    initial = query.get("sendInitialEvents")
    options = ListOptions(
        label_selector=query.get("labelSelector", ""),
        field_selector=query.get("fieldSelector", ""),
        limit=max(0, _parse_int(query, "limit") or 0),
        continue_=query.get("continue", ""),
        resource_version=query.get("resourceVersion", ""),
        resource_version_match=query.get("resourceVersionMatch", ""),
        watch=parse_flag(query, "watch"),
        timeout_s=_parse_int(query, "timeoutSeconds"),
        bookmarks=parse_flag(query, "allowWatchBookmarks"),
        send_initial_events=None if initial is None else parse_flag(query, "sendInitialEvents"),
    )
    if causes := _validate(options):
        raise errors.invalid(_LIST_OPTIONS, "", causes)
    if options.continue_ and options.resource_version not in {"", "0"}:
        raise errors.bad_request("specifying resource version is not allowed when using continue")
    return options


def _validate(options: ListOptions) -> list[Cause]:
    match, field = options.resource_version_match, "resourceVersionMatch"
    if options.watch and options.send_initial_events is not None:
        if match != "NotOlderThan":
            why = "sendInitialEvents requires setting resourceVersionMatch to NotOlderThan"
            return [Cause.forbidden(field, why)]
        return []
    if options.send_initial_events is not None:
        return [Cause.forbidden("sendInitialEvents", "sendInitialEvents is forbidden for list")]
    if not match:
        return []
    if options.watch:
        return [Cause.forbidden(field, "resourceVersionMatch is forbidden for watch")]
    causes = []
    if options.resource_version == "":
        causes.append(Cause.forbidden(field, "resourceVersionMatch is forbidden unless resourceVersion is provided"))
    if options.continue_:
        causes.append(Cause.forbidden(field, "resourceVersionMatch is forbidden when continue is provided"))
    if match not in {"Exact", "NotOlderThan"}:
        causes.append(Cause.unsupported(field, match, ("Exact", "NotOlderThan", "")))
    if match == "Exact" and options.resource_version == "0":
        why = 'resourceVersionMatch "exact" is forbidden for resourceVersion "0"'
        causes.append(Cause.forbidden(field, why))
    return causes


def parse_selection(strategy: Strategy, namespace: str | None, options: ListOptions) -> Selection:
    """Raises ApiError (400) for an invalid selector or an unknown field."""
    try:
        labels, fields = parse_labels(options.label_selector), parse_fields(options.field_selector)
    except SelectorError as error:
        raise errors.bad_request(str(error)) from error
    for requirement in fields.requirements:
        _check_field(strategy, requirement.field)
    prefix = f"{namespace}/" if strategy.kind.namespaced and namespace is not None else ""
    name = fields.exact("metadata.name")
    is_single = name is not None and (not strategy.kind.namespaced or namespace is not None)
    return Selection(prefix, f"{prefix}{name}" if is_single else None, labels, fields)


def _check_field(strategy: Strategy, field: str) -> None:
    if field in strategy.field_names or field == "metadata.name":
        return
    if field == "metadata.namespace" and strategy.kind.namespaced:
        return
    if strategy.has_field_conversion:
        raise errors.bad_request(f"field label not supported: {field}")
    raise errors.bad_request(
        f'"{field}" is not a known field selector: only "metadata.name", "metadata.namespace"',
    )


def parse_revision(text: str) -> int:
    """Parse a resourceVersion. An empty one is 0. Raises ApiError (400)."""
    if text and not (text.isascii() and text.isdecimal() and len(text) < 19):
        why = f'resourceVersion: Invalid value: "{text}": strconv.ParseUint: parsing "{text}": invalid syntax'
        raise errors.bad_request(why)
    return int(text or 0)


def _parse_int(query: Mapping[str, str], name: str) -> int | None:
    text = query.get(name, "")
    if not text:
        return None
    try:
        return int(text)
    except ValueError as error:
        raise errors.bad_request(f'strconv.ParseInt: parsing "{text}": invalid syntax') from error


def parse_flag(query: Mapping[str, str], name: str) -> bool:
    """Return False if the parameter is absent, ``0`` or ``false``, and True for anything else, as Go does."""
    return query.get(name, "false").lower() not in {"false", "0"}
