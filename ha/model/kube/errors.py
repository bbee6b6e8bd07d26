"""Errors of the Kubernetes API: `ApiError`, and its conversion to and from ``Status`` objects.

The API server raises them and responds with a Status; the client converts the Status back. The constructors use
upstream's texts (k8s.io/apimachinery/pkg/api/errors), because clients and people match on them.

`ApiError.definite` is true if the request certainly had no effect. That holds for a 4xx, and for a 503, which the
server returns only for a request that it never passed to the store. It does not hold for 500 and 504: the store may
have applied the write, or may still apply it.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from ha.model.kube.kinds import Kind, Object


@dataclass(frozen=True, slots=True)
class Cause:
    """One invalid field: its path, a reason such as FieldValueInvalid, and a message."""

    field: str
    reason: str
    message: str

    @classmethod
    def required(cls, field: str, detail: str = "") -> Cause:
        return cls(field, "FieldValueRequired", f"Required value: {detail}" if detail else "Required value")

    @classmethod
    def invalid(cls, field: str, value: object, detail: str) -> Cause:
        """An invalid value. Strings are quoted as in Go."""
        return cls(field, "FieldValueInvalid", f"Invalid value: {_format_go(value)}: {detail}")

    @classmethod
    def invalid_text(cls, field: str, text: str, detail: str) -> Cause:
        """An invalid value that is already formatted."""
        return cls(field, "FieldValueInvalid", f"Invalid value: {text}: {detail}")

    @classmethod
    def unsupported(cls, field: str, value: object, supported: Iterable[str]) -> Cause:
        known = ", ".join(f'"{s}"' for s in supported)
        return cls(
            field, "FieldValueNotSupported", f"Unsupported value: {_format_go(value)}: supported values: {known}"
        )

    @classmethod
    def forbidden(cls, field: str, detail: str) -> Cause:
        """A field that must not be set, or not be changed in this way."""
        return cls(field, "FieldValueForbidden", f"Forbidden: {detail}")

    @classmethod
    def not_found(cls, field: str, value: object) -> Cause:
        return cls(field, "FieldValueNotFound", f"Not found: {_format_go(value)}")

    @classmethod
    def duplicate(cls, field: str, value: object) -> Cause:
        return cls(field, "FieldValueDuplicate", f"Duplicate value: {_format_go(value)}")


def _format_go(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        return '"' + value.replace("\\", "\\\\").replace('"', '\\"') + '"'
    if value is None:
        return "null"
    if isinstance(value, dict) and all(isinstance(v, str) for v in value.values()):
        return (
            "map[string]string{" + ", ".join(f"{_format_go(k)}:{_format_go(v)}" for k, v in sorted(value.items())) + "}"
        )
    return str(value)


class ApiError(Exception):
    """An error response: HTTP status, machine-readable reason, message, and details of the Status."""

    def __init__(self, status: int, reason: str, message: str, details: Object | None = None) -> None:
        super().__init__(message)
        self.status = status
        self.reason = reason
        self.message = message
        self.details: Object = details if details is not None else {}
        self.metadata: Object = {}
        """The Status' list metadata. Some errors carry a continue token in it."""

    def __str__(self) -> str:
        return f"{self.status} {self.reason}: {self.message}"

    @property
    def definite(self) -> bool:
        """Whether the request certainly had no effect."""
        return self.status < 500 or self.status == 503

    @property
    def retry_after_s(self) -> int | None:
        """When to retry, in seconds, if the server requests it."""
        seconds = self.details.get("retryAfterSeconds")
        return seconds if isinstance(seconds, int) else None

    def to_status(self) -> Object:
        """Return the Status object. Empty `details` are omitted for most statuses, as upstream does."""
        status: Object = {
            "kind": "Status",
            "apiVersion": "v1",
            "metadata": self.metadata,
            "status": "Failure",
            "message": self.message,
            "reason": self.reason,
        }
        if self.details or self.status in _EMPTY_DETAILS:
            status["details"] = self.details
        status["code"] = self.status
        return status

    @classmethod
    def from_status(cls, status: int, body: object) -> ApiError:
        """Create the error from a response body. If that is not a Status, it becomes the message."""
        if isinstance(body, dict) and body.get("kind") == "Status":
            details = body.get("details")
            return cls(
                int(body.get("code") or status),
                str(body.get("reason") or "Unknown"),
                str(body.get("message") or ""),
                details if isinstance(details, dict) else None,
            )
        return cls(status, "Unknown", str(body))


_EMPTY_DETAILS = frozenset({404, 405, 406, 415, 422, 504})
"""Statuses for which upstream sends `details` even if they are empty."""


def _details_of(kind: Kind, name: str, *, as_kind: bool = False) -> dict[str, Any]:
    details: dict[str, Any] = {"name": name} if name else {}
    if kind.group:
        details["group"] = kind.group
    details["kind"] = kind.kind if as_kind else kind.plural
    return details


def bad_request(message: str) -> ApiError:
    return ApiError(400, "BadRequest", message)


def forbidden(kind: Kind, name: str, why: str, causes: Iterable[Object] = ()) -> ApiError:
    """403: the request is valid but not allowed."""
    details = _details_of(kind, name)
    if listed := list(causes):
        details["causes"] = listed
    subject = f'{kind.qualified_plural} "{name}"' if name else kind.qualified_plural
    return ApiError(403, "Forbidden", f"{subject} is forbidden: {why}", details)


def not_found(kind: Kind, name: str) -> ApiError:
    return ApiError(404, "NotFound", f'{kind.qualified_plural} "{name}" not found', _details_of(kind, name))


def no_such_resource() -> ApiError:
    """404: the group exists, the resource does not."""
    return ApiError(404, "NotFound", "the server could not find the requested resource")


def method_not_allowed() -> ApiError:
    return ApiError(405, "MethodNotAllowed", "the server does not allow this method on the requested resource")


def not_acceptable(available: Iterable[str]) -> ApiError:
    """406: the server supports none of the formats that the client accepts."""
    listed = ", ".join(available)
    return ApiError(406, "NotAcceptable", f"406: Not Acceptable\n\nAvailable representations: {listed}")


def already_exists(kind: Kind, name: str) -> ApiError:
    """409 on create."""
    return ApiError(409, "AlreadyExists", f'{kind.qualified_plural} "{name}" already exists', _details_of(kind, name))


MODIFIED = "the object has been modified; please apply your changes to the latest version and try again"


def conflict(kind: Kind, name: str, why: str = MODIFIED, *, as_kind: bool = False) -> ApiError:
    """409 on update or delete. As upstream, failed preconditions name the kind (`as_kind`), not the resource."""
    subject = kind.kind if as_kind else kind.qualified_plural
    message = f'Operation cannot be fulfilled on {subject} "{name}": {why}'
    return ApiError(409, "Conflict", message, _details_of(kind, name, as_kind=as_kind))


def apply_conflict(message: str, fields: Iterable[tuple[str, str]]) -> ApiError:
    """409: an apply would change fields of other managers. `fields` are the managers and the paths."""
    causes = [
        {"reason": "FieldManagerConflict", "message": f"conflict with {manager}", "field": path}
        for manager, path in fields
    ]
    return ApiError(409, "Conflict", message, {"causes": causes})


def expired(message: str) -> ApiError:
    """410: the resourceVersion or continue token is too old. The client must list again."""
    return ApiError(410, "Expired", message)


def request_entity_too_large(message: str) -> ApiError:
    """413: the object is too large for the store."""
    return ApiError(413, "RequestEntityTooLarge", message)


def unsupported_media_type(detail: str = "415: Unsupported Media Type") -> ApiError:
    """415: the format of the body or patch is not supported."""
    return ApiError(415, "UnsupportedMediaType", detail)


def invalid(kind: Kind, name: str, causes: list[Cause]) -> ApiError:
    """422: the object is invalid, for all of `causes`."""
    assert causes, "an invalid object has a cause"
    texts = [f"{c.field}: {c.message}" for c in causes]
    summary = texts[0] if len(texts) == 1 else f"[{', '.join(texts)}]"
    details = _details_of(kind, name, as_kind=True)
    details["causes"] = [{"reason": c.reason, "message": c.message, "field": c.field} for c in causes]
    return ApiError(422, "Invalid", f'{kind.qualified_kind} "{name}" is invalid: {summary}', details)


def invalid_patch(patch: str, why: str) -> ApiError:
    """422: the result of a patch has a field of the wrong type or, with strict validation, an unknown field."""
    cause = Cause.invalid("patch", patch, why)
    details = {"causes": [{"reason": cause.reason, "message": cause.message, "field": cause.field}]}
    return ApiError(422, "Invalid", f' "" is invalid: {cause.field}: {cause.message}', details)


def unprocessable() -> ApiError:
    """422 without details: a patch cannot be applied."""
    return ApiError(422, "Invalid", "the server rejected our request due to an error in our request")


def too_many_requests(message: str) -> ApiError:
    """429: the request had no effect; retry later."""
    return ApiError(429, "TooManyRequests", message, {"retryAfterSeconds": 1})


def internal_error(message: str) -> ApiError:
    """500: the outcome is unknown."""
    details = {"causes": [{"message": message}]}
    return ApiError(500, "InternalError", f"Internal error occurred: {message}", details)


def service_unavailable(message: str) -> ApiError:
    """503: the store is unreachable or has no leader. The request had no effect."""
    return ApiError(503, "ServiceUnavailable", message, {"retryAfterSeconds": 1})


def store_timeout(message: str) -> ApiError:
    """504: the store did not respond in time. A write may have been applied."""
    return ApiError(504, "Timeout", f"Timeout: {message}")


def resource_version_too_large(requested: int, current: int) -> ApiError:
    """504: the client has seen a later revision than this server. Retry later."""
    details = {
        "causes": [{"reason": "ResourceVersionTooLarge", "message": "Too large resource version"}],
        "retryAfterSeconds": 1,
    }
    return ApiError(504, "Timeout", f"Timeout: Too large resource version: {requested}, current: {current}", details)


class Tolerating:
    """A context that suppresses an ApiError with one of these statuses or reasons."""

    def __init__(self, *expected: int | str) -> None:
        self._expected = expected

    def __enter__(self) -> None:
        pass

    def __exit__(self, _kind: object, error: BaseException | None, _traceback: object) -> bool:
        return isinstance(error, ApiError) and (error.status in self._expected or error.reason in self._expected)
