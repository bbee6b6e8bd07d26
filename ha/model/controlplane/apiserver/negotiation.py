"""Bodies of requests and responses. Requests are JSON, YAML or protobuf, responses JSON or YAML.

The Accept header also names the form of the objects in a response. kubectl prefers a Table (``as=Table``) to complete
objects. The server ignores other formats and forms, and responds with 406 if the client accepts nothing else.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from functools import lru_cache

import msgspec
import orjson
import yaml

from ha.http import Request, Response
from ha.model.controlplane.apiserver import protobuf
from ha.model.controlplane.apiserver.parsing import limit_depth, parse_json, parse_yaml
from ha.model.kube import errors
from ha.model.kube.errors import ApiError, Cause
from ha.model.kube.kinds import Kind, Object

HEADERS: Mapping[str, str] = {"Cache-Control": "no-cache, private"}
APPLY = "application/apply-patch+yaml"
STRATEGIC_MERGE = "application/strategic-merge-patch+json"
PATCH_TYPES = (
    "application/json-patch+json",
    "application/merge-patch+json",
    STRATEGIC_MERGE,
    APPLY,
)
_YAML = "application/yaml"
_AVAILABLE = ("application/json", _YAML, "application/json;stream=watch")
_JSON_RANGES = frozenset({"application/json", "application/*", "*/*"})
_FORMS = ({"Table", "PartialObjectMetadata"}, {"Table", "PartialObjectMetadataList"})
"""The forms of an object and of a list."""
_FORM_VERSIONS = {"v1", "v1beta1"}
_DISCOVERY_VERSIONS = {"v2", "v2beta1"}
_INCLUDED = {"Metadata", "Object", "None"}
_PRETTY_USER_AGENTS = ("curl", "Wget", "Mozilla/5.0")
_EXCERPT_BYTES = 30
_GO_MESSAGES = (
    ("Expecting property name", "looking for beginning of object key string"),
    ("Illegal trailing comma before end of object", "looking for beginning of object key string"),
    ("Illegal trailing comma before end of array", "looking for beginning of value"),
    ("Expecting value", "looking for beginning of value"),
    ("Expecting ':'", "after object key"),
    ("Extra data", "after top-level value"),
    ("Invalid control character", "in string literal"),
    ("Invalid \\escape", "in string escape code"),
)
"""The start of messages of Python's `json`, and the end of Go's."""


class Form(msgspec.Struct, frozen=True):
    """The form of the objects in a response. Without a kind, they are complete."""

    kind: str = ""
    version: str = "v1"
    included: str = "Metadata"
    """What the rows of a Table contain besides their cells."""
    is_yaml: bool = False


def negotiate(request: Request, *, is_list: bool = False, is_watch: bool = False) -> Form:
    """Return the form that the client prefers for an object or a list.

    Raises ApiError: 406 if the client accepts none that the server has, 400 for an invalid option.
    """
    form = _preferred_form(request.headers.get("accept", ""), is_list)
    if form is None or (is_watch and form.is_yaml):
        raise errors.not_acceptable(_AVAILABLE)
    included = request.query.get("includeObject", "") if form.kind == "Table" else ""
    if not included:
        return form
    if included not in _INCLUDED:
        cause = Cause.invalid("includeObject", included, "must be 'Metadata', 'Object', 'None', or empty")
        raise errors.bad_request(f"Unable to convert to Table as requested: {cause.field}: {cause.message}")
    return msgspec.structs.replace(form, included=included)


@lru_cache(maxsize=256)
def _preferred_form(accept: str, is_list: bool) -> Form | None:  # noqa: FBT001  (arguments of a cache)
    media_ranges = [_parse_media_range(text) for text in accept.split(",")] if accept else [("*/*", {})]
    for media_type, parameters in sorted(media_ranges, key=lambda r: -_quality(r[1])):
        kind, version = parameters.get("as", ""), parameters.get("v", "")
        if media_type == _YAML and not kind:
            return Form(is_yaml=True)
        if media_type not in _JSON_RANGES:
            continue
        if not kind:
            return Form()
        if kind in _FORMS[is_list] and version in _FORM_VERSIONS and parameters.get("g") == "meta.k8s.io":
            return Form(kind, version)
    return None


def discovery_version(request: Request) -> str:
    """Return the version in which the client wants aggregated discovery documents, or an empty string."""
    for text in request.headers.get("accept", "").split(","):
        media_type, parameters = _parse_media_range(text)
        if media_type in _JSON_RANGES and parameters.get("as", "") == "":
            return ""
        version = parameters.get("v", "")
        wanted = (parameters.get("as"), parameters.get("g"))
        if wanted == ("APIGroupDiscoveryList", "apidiscovery.k8s.io") and version in _DISCOVERY_VERSIONS:
            return version
    return ""


def _parse_media_range(text: str) -> tuple[str, dict[str, str]]:
    media_type, *parameters = (part.strip() for part in text.split(";"))
    return media_type, dict(p.split("=", 1) for p in parameters if "=" in p)


def _quality(parameters: Mapping[str, str]) -> float:
    """Return the weight of a media range. An invalid one counts as 1, as upstream."""
    with suppress(ValueError):
        return float(parameters.get("q", "1"))
    return 1


def media_type_of(request: Request) -> str:
    """Return the media type of the body, without parameters."""
    return request.headers.get("content-type", "").partition(";")[0].strip()


def decode_body(request: Request, kind: str) -> object:
    """Decode the body of a request, which is JSON or protobuf. `kind` is the expected type."""
    media_type = media_type_of(request)
    if media_type == protobuf.MEDIA_TYPE:
        try:
            return limit_depth(protobuf.decode_protobuf(request.body, kind))
        except (RecursionError, ValueError) as error:
            raise errors.bad_request(
                f"the object provided is unrecognized (must be of type {kind}): {error} ({_excerpt(request.body)})",
            ) from error
    if media_type == _YAML:
        return parse_yaml(request.body)
    if media_type not in {"", "application/json"}:
        raise errors.unsupported_media_type()
    try:
        return parse_json(request.body)
    except orjson.JSONDecodeError as error:
        raise errors.bad_request(
            f"the object provided is unrecognized (must be of type {kind}): couldn't get version/kind; "
            f"json parse error: {go_json_error(request.body)} ({_excerpt(request.body)})",
        ) from error


def decode_object(request: Request, kind: Kind) -> Object:
    """Decode the object in a request. Raises ApiError (400) unless it is of the kind."""
    return require_object(request, decode_body(request, kind.kind), kind)


def require_object(request: Request, body: object, kind: Kind) -> Object:
    """Return the decoded body of a request. Raise ApiError (400) unless it is an object of the kind."""
    if not isinstance(body, dict):
        raise errors.bad_request(
            f"the object provided is unrecognized (must be of type {kind.kind}): couldn't get version/kind; "
            f"json parse error: json: cannot unmarshal {'array' if isinstance(body, list) else 'value'} into Go value "
            f"of type struct {{ APIVersion string; Kind string }} ({_excerpt(request.body)})",
        )
    check_kind(body, kind)
    return body


def check_kind(body: Object, expected: Kind) -> None:
    """Raise ApiError (400) if the object states another kind or version."""
    api_version, kind = body.get("apiVersion") or expected.api_version, body.get("kind") or expected.kind
    if api_version != expected.api_version:
        raise errors.bad_request(
            f"the API version in the data ({api_version}) does not match the expected API version "
            f"({expected.api_version})",
        )
    if kind != expected.kind:
        version, group = expected.version, expected.group.partition(".")[0] or "core"
        raise errors.bad_request(
            f'{kind} in version "{version}" cannot be handled as a {expected.kind}: '
            f"converting ({version}.{kind}) to ({group}.{expected.kind}): unknown conversion"
        )


def _excerpt(body: bytes) -> str:
    if not body:
        return "<empty>"
    start = body[:_EXCERPT_BYTES]
    text = start.decode(errors="replace") if body.startswith(b"{") else start.hex()
    return text + (" ..." if len(body) > _EXCERPT_BYTES else "")


def json_response(request: Request, body: bytes, status: int = 200) -> Response:
    """Return a response that ends with a newline. Indent it for curl, wget, browsers and ``?pretty=true``.

    Convert it if the client prefers YAML.
    """
    accept = request.headers.get("accept", "")
    if _YAML in accept and _preferred_form(accept, is_list=False) == Form(is_yaml=True):
        return Response(status, yaml.dump(orjson.loads(body), Dumper=yaml.CSafeDumper).encode(), _YAML, HEADERS)
    pretty = request.query.get("pretty") if "pretty=" in request.target else None
    if pretty in {"true", "1"} or (
        not pretty and request.headers.get("user-agent", "").startswith(_PRETTY_USER_AGENTS)
    ):
        body = orjson.dumps(orjson.loads(body), option=orjson.OPT_INDENT_2)
    return Response(status, body + b"\n", headers=HEADERS)


def error_response(request: Request, error: ApiError) -> Response:
    response = json_response(request, orjson.dumps(error.to_status()), error.status)
    if not error.retry_after_s:
        return response
    return Response(response.status, response.body, headers={**HEADERS, "Retry-After": str(error.retry_after_s)})


def go_json_error(raw: bytes) -> str:
    """Describe invalid JSON in the words of Go's ``encoding/json``, which upstream's messages contain."""
    text = raw.decode("latin-1")
    try:
        json.loads(text, parse_int=float)  # `int` rejects very long numbers
    except RecursionError:
        return "exceeded max depth"
    except json.JSONDecodeError as error:
        if error.pos >= len(text) or error.msg.startswith("Unterminated"):
            return "unexpected end of JSON input"
        context = next((words for start, words in _GO_MESSAGES if error.msg.startswith(start)), None)
        if context is None:
            context = "after array element" if _inside_array(text[: error.pos]) else "after object key:value pair"
        return f"invalid character {_quoted(text[error.pos])} {context}"
    return "invalid UTF-8"


def _inside_array(text: str) -> bool:
    """Whether the innermost open bracket at the end of valid JSON text is ``[``."""
    open_brackets: list[str] = []
    quoted = escaped = False
    for character in text:
        if quoted:
            quoted = escaped or character != '"'
            escaped = character == "\\" and not escaped
        elif character == '"':
            quoted = True
        elif character in "[{":
            open_brackets.append(character)
        elif character in "]}":
            open_brackets.pop()
    return open_brackets[-1:] == ["["]


def _quoted(character: str) -> str:
    return "'\\''" if character == "'" else "'\"'" if character == '"' else repr(character)
