"""Parse requests for server-side apply, and find the field manager of any write."""

from __future__ import annotations

import msgspec

from ha.http import Request
from ha.model.controlplane.apiserver.list_options import parse_flag
from ha.model.controlplane.apiserver.ownership import Manager
from ha.model.controlplane.apiserver.parsing import parse_yaml
from ha.model.kube import errors
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import Kind, Object

_OPTIONS = Kind("meta.k8s.io", "v1", "PatchOptions", "patchoptions", namespaced=False)
_MANAGER_LENGTH_MAX = 128


class ApplyRequest(msgspec.Struct, frozen=True):
    config: Object
    manager: Manager
    force: bool


def parse_apply(request: Request, subresource: str) -> ApplyRequest:
    """Read a request for an apply. Raises ApiError: 422 without a manager, 400 for an invalid body."""
    query = request.query
    name = query.get("fieldManager", "")
    if not name:
        raise errors.invalid(_OPTIONS, "", [Cause.required("fieldManager", "is required for apply patch")])
    if len(name) > _MANAGER_LENGTH_MAX or not name.isprintable():
        why = f"must be printable, with at most {_MANAGER_LENGTH_MAX} characters"
        raise errors.invalid(_OPTIONS, "", [Cause.invalid("fieldManager", name, why)])
    config = parse_yaml(request.body)
    if not isinstance(config, dict):
        raise errors.bad_request("error decoding YAML: the configuration is not an object")
    metadata = config.get("metadata")
    if isinstance(metadata, dict) and metadata.get("managedFields"):
        raise errors.bad_request("metadata.managedFields must be nil")
    return ApplyRequest(config, Manager(name, "Apply", subresource), parse_flag(query, "force"))


def manager_of(request: Request, subresource: str) -> Manager:
    """Return the field manager of a write other than an apply. Default: the client's program, from its User-Agent."""
    name = request.query.get("fieldManager", "") if "fieldManager" in request.target else ""
    program = request.headers.get("user-agent", "").partition("/")[0]
    return Manager((name or program or "unknown")[:_MANAGER_LENGTH_MAX], subresource=subresource)


def names_manager(request: Request) -> bool:
    """Report whether the client names itself as field manager."""
    return "fieldManager=" in request.target
