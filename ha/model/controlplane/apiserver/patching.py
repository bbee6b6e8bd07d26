"""The types of patches: which function a request applies to an object."""

from __future__ import annotations

from collections.abc import Callable

import orjson

from ha.http import Request
from ha.model.controlplane.apiserver.negotiation import PATCH_TYPES, STRATEGIC_MERGE, media_type_of
from ha.model.controlplane.apiserver.parsing import limit_depth, parse_json
from ha.model.kube import errors
from ha.model.kube.custom_kinds import CustomKind
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.patch import PatchError, PatchSyntaxError, json_patch, merge_patch
from ha.model.kube.schemas import schema_of
from ha.model.kube.strategic_merge import strategic_merge


def patch_types(kind: Kind) -> list[str]:
    return [name for name in PATCH_TYPES if name != STRATEGIC_MERGE or not isinstance(kind, CustomKind)]


def parse_patch(request: Request, kind: Kind) -> Callable[[Object], Object]:
    """Return the function that applies a patch to an object. Raises ApiError (415) for an unsupported patch type."""
    media_type = media_type_of(request)
    supported = patch_types(kind)
    if media_type not in supported:
        if media_type.startswith("application/") and "patch" in media_type:
            accepted = ", ".join(supported)
            raise errors.unsupported_media_type(
                f"the body of the request was in an unknown format - accepted media types include: {accepted}",
            )
        raise errors.unsupported_media_type()
    try:
        patch = parse_json(request.body)
    except orjson.JSONDecodeError as error:
        raise errors.bad_request(f"error decoding patch: {error}") from error
    if media_type == "application/json-patch+json":
        return lambda old: _apply_json_patch(old, patch)
    if not isinstance(patch, dict):
        raise errors.bad_request("error decoding patch: json: cannot unmarshal array into Go value of type map")
    if media_type == "application/merge-patch+json":
        return lambda old: merge_patch(old, patch)
    return lambda old: _apply_strategic_merge(old, patch, kind)


def _apply_strategic_merge(old: Object, patch: Object, kind: Kind) -> Object:
    try:
        return strategic_merge(old, patch, schema_of(kind))
    except PatchSyntaxError as error:
        raise errors.bad_request(str(error)) from error


def _apply_json_patch(old: Object, patch: object) -> Object:
    try:
        patched = json_patch(old, patch)
    except PatchSyntaxError as error:
        raise errors.bad_request(str(error)) from error
    except PatchError as error:
        raise errors.unprocessable() from error
    if not isinstance(patched, dict):
        raise errors.unprocessable()
    limit_depth(patched)
    return patched
