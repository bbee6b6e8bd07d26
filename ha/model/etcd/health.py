"""The health endpoints of a member, as in ``etcdhttp/health.go`` of etcd 3.5.11 and later.

``/livez`` and ``/health?serializable=true`` succeed while the process responds. ``/readyz`` and ``/health`` need a
quorum. An alarm fails ``/health``, unless the query excludes it, as kubeadm's probes do: ``exclude=NOSPACE``.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from urllib.parse import parse_qs

import orjson

from ha.http import Request, Response
from ha.model.etcd.errors import EtcdError
from ha.model.etcd.service import EtcdService

_TEXT = "text/plain; charset=utf-8"
_LINEARIZABLE_READ = "linearizable_read"
_CHECKS = {
    "/livez": ("serializable_read",),
    "/readyz": ("data_corruption", "serializable_read", _LINEARIZABLE_READ),
}


def health_routes(service: EtcdService) -> dict[str, Callable[[Request], Awaitable[Response]]]:
    """Return the handler of each path."""
    routes = {"/health": partial(_health, service), "/healthz": partial(_health, service)}
    for path, checks in _CHECKS.items():
        routes[path] = partial(_run_checks, service, checks)
        routes |= {f"{path}/{check}": partial(_run_checks, service, [check]) for check in checks}
    return dict(routes)


async def _health(service: EtcdService, request: Request) -> Response:
    reason = ""
    if alarms := [one.alarm for one in service.machine.alarms if one.alarm not in _excluded(request)]:
        reason = f"ALARM {alarms[0]}"
    elif request.query.get("serializable") != "true":
        if service.status.leader is None:
            reason = "RAFT NO LEADER"
        elif error := await _read_error(service):
            reason = f"RANGE ERROR:{error}"
    body = {"health": "false" if reason else "true", "reason": reason}
    return Response(503 if reason else 200, orjson.dumps(body), _TEXT)


async def _run_checks(service: EtcdService, checks: Sequence[str], request: Request) -> Response:
    excluded = _excluded(request) if request.path in _CHECKS else []
    errors = {
        check: await _read_error(service) if check == _LINEARIZABLE_READ else ""
        for check in checks
        if check not in excluded
    }
    lines = "".join(f"[-]{check} failed: {error}\n" if error else f"[+]{check} ok\n" for check, error in errors.items())
    if any(errors.values()):
        return Response(503, f"{lines}\n".encode(), _TEXT)
    return Response(200, f"{lines if 'verbose' in request.query else ''}ok\n".encode(), _TEXT)


def _excluded(request: Request) -> list[str]:
    return parse_qs(request.target.partition("?")[2]).get("exclude", [])


async def _read_error(service: EtcdService) -> str:
    """Return why a linearizable read fails, or an empty string."""
    try:
        await service.barrier()
    except EtcdError as error:
        return error.message
    return ""
