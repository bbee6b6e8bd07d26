"""Decodes the objects in requests, with unknown fields handled as the parameter ``fieldValidation`` demands.

With ``Strict``, the request fails. With ``Warn``, the default, the response has a warning for each of them. With
``Ignore``, nothing happens. The server never stores an unknown field.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

import msgspec

from ha.http import Request, Response
from ha.model.controlplane.apiserver.negotiation import STRATEGIC_MERGE, media_type_of
from ha.model.controlplane.apiserver.typecheck import DecodingError, decode
from ha.model.kube import errors
from ha.model.kube.kinds import Kind, Object

_DIRECTIVES = ("Ignore", "Strict", "Warn")
_WARNINGS_MAX = 16
_WARNING_LENGTH_MAX = 256

_CONTAINER_MISMATCH = re.compile(r"json: cannot unmarshal (\w+) into .* of type (map|\[).*")


class Decoder:
    """Decodes the objects of one request."""

    def __init__(self, request: Request) -> None:
        wanted = request.query.get("fieldValidation", "") if "fieldValidation" in request.target else ""
        if wanted not in {"", *_DIRECTIVES}:
            allowed = ", ".join(f'"{directive}"' for directive in _DIRECTIVES)
            raise errors.bad_request(f'fieldValidation: Unsupported value: "{wanted}": supported values: {allowed}')
        self._directive = wanted or "Warn"
        self._warnings: list[str] = []
        self._is_strategic = media_type_of(request) == STRATEGIC_MERGE

    def decode(self, kind: Kind, body: Object) -> Object:
        """Return the object of a request. Raises ApiError (400)."""
        try:
            return self._decode(kind, body)
        except DecodingError as error:
            what = f'{kind.kind} in version "{kind.version}" cannot be handled as a {kind.kind}'
            raise errors.bad_request(f"{what}: {error}") from error

    def decode_patched(self, kind: Kind, patched: Object, patch: bytes) -> Object:
        """Return the result of a patch. Raises ApiError (422) with the patch in its message."""
        try:
            return self._decode(kind, patched)
        except DecodingError as error:
            text = _CONTAINER_MISMATCH.sub(_describe_mismatch, str(error)) if self._is_strategic else str(error)
            raise errors.invalid_patch(patch.decode(errors="replace"), text) from error

    def decode_applied(self, kind: Kind, config: Object) -> Object:
        """Return the configuration of an apply. Unknown fields are always an error. Raises ApiError (400)."""
        try:
            obj, unknown = decode(kind, config, is_partial=True)
        except DecodingError as error:
            raise errors.bad_request(f"{_describe_applied(kind, config)}: {error}") from error
        if unknown:
            fields = ", ".join(f".{path}: field not declared in schema" for path in unknown)
            raise errors.bad_request(f"{_describe_applied(kind, config)}: {fields}")
        return obj

    def _decode(self, kind: Kind, value: Object) -> Object:
        obj, unknown = decode(kind, value)
        self._warnings = [f'unknown field "{path}"' for path in unknown]
        if unknown and self._directive == "Strict":
            raise DecodingError(f"strict decoding error: {', '.join(self._warnings)}")
        return obj

    def add_warnings(self, response: Response) -> Response:
        """Return the response with a header that lists the unknown fields."""
        return response if self._directive == "Ignore" else add_warnings(response, self._warnings)


def add_warnings(response: Response, warnings: Iterable[str]) -> Response:
    """Return the response with warnings, which kubectl prints."""
    texts = [text for text in warnings if _is_printable(text)][:_WARNINGS_MAX]
    if not texts:
        return response
    quoted = ['299 - "' + text.replace("\\", "\\\\").replace('"', '\\"') + '"' for text in texts]
    earlier = [response.headers["Warning"]] if "Warning" in response.headers else []
    return msgspec.structs.replace(response, headers={**response.headers, "Warning": ", ".join(earlier + quoted)})


def _describe_mismatch(found: re.Match[str]) -> str:
    """Return the message of upstream for a list or map of the wrong type in a strategic merge patch."""
    return f"cannot restore {'map' if found[2] == 'map' else 'slice'} from {found[1]}"


def _describe_applied(kind: Kind, config: Object) -> str:
    metadata = config.get("metadata")
    given = metadata if isinstance(metadata, dict) else {}
    name = f"{given.get('namespace', '')}/{given.get('name', '')}"
    return f"failed to create typed patch object ({name}; {kind.api_version}, Kind={kind.kind})"


def _is_printable(text: str) -> bool:
    """Whether a text can be part of a header. Upstream omits the others as well."""
    return text.isascii() and text.isprintable() and len(text) <= _WARNING_LENGTH_MAX
