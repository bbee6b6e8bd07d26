"""JSON Merge Patch (RFC 7386) and JSON Patch (RFC 6902).

Both return a new document and leave the original unchanged. JSON Patch uses the `jsonpatch` library and converts its
errors.
"""

from __future__ import annotations

from copy import deepcopy
from typing import Any

import jsonpatch
import orjson
from jsonpointer import JsonPointerException, resolve_pointer

_COPIED_BYTES_MAX = 3 << 20
"""As upstream. Each copy can double the document."""


class PatchError(Exception):
    """The patch is valid but cannot be applied to this document: a failed test, a missing path."""


class PatchSyntaxError(Exception):
    """The patch is malformed."""


def merge_patch(target: Any, patch: Any) -> Any:  # noqa: ANN401  (any JSON value patches any JSON value)
    """RFC 7386, section 2: merge objects by key. A null removes the key; any other value replaces it."""
    if not isinstance(patch, dict):
        return patch
    merged = dict(target) if isinstance(target, dict) else {}
    for key, value in patch.items():
        if value is None:
            merged.pop(key, None)
        else:
            merged[key] = merge_patch(merged.get(key), value)
    return merged


def json_patch(document: Any, operations: object) -> Any:  # noqa: ANN401  (any JSON value)
    """RFC 6902: apply all operations in order, or none. Raises PatchError or PatchSyntaxError."""
    if not isinstance(operations, list):
        raise PatchSyntaxError("a JSON patch is an array of operations")
    try:
        steps = [jsonpatch.JsonPatch([operation]) for operation in deepcopy(operations)]
    except (jsonpatch.InvalidJsonPatch, JsonPointerException, TypeError, AttributeError) as error:
        raise PatchSyntaxError(str(error)) from error
    patched, copied_bytes = deepcopy(document), 0
    try:
        for operation, step in zip(operations, steps, strict=True):
            if operation["op"] == "copy" and isinstance(operation.get("from"), str):
                copied_bytes += len(orjson.dumps(resolve_pointer(patched, operation["from"])))
                if copied_bytes > _COPIED_BYTES_MAX:
                    raise PatchError(f"the patch copies more than {_COPIED_BYTES_MAX} bytes")
            patched = step.apply(patched, in_place=True)
    except (jsonpatch.JsonPatchException, JsonPointerException, RecursionError, TypeError) as error:
        raise PatchError(str(error)) from error
    return patched
