"""Upstream's API server exits if etcd does not serve while it starts. Its kubelet then restarts it with a backoff.

The limits do not apply until a server has started once on its disk. The testbed starts all nodes together, and it also
holds back the real API server until then (`ha.model.controlplane.upstream`).
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from math import inf

import trio

from ha.world import Host

CONNECT_S = 20.0
"""``dialTimeout`` in ``storagebackend/factory/etcd3.go``."""
BOOTSTRAP_S = 30.0
"""The limit of the post-start hook ``rbac/bootstrap-roles``."""
_LIMIT_MIN_S = 5.0
"""For fast timings. With a shorter limit, a busy machine would look like a dead store."""
_STARTED = "started"


class StartError(Exception):
    """The server must exit."""


@contextmanager
def start_limit(host: Host, limit_s: float) -> Iterator[None]:
    """Raise StartError if the block takes too long."""
    limit_s = max(limit_s, _LIMIT_MIN_S) if _STARTED in host.disk.list() else inf
    with trio.move_on_after(limit_s) as scope:
        yield
    if scope.cancelled_caught:
        raise StartError(f"etcd did not serve at the start, for {limit_s:g} s")


async def record_started(host: Host) -> None:
    if _STARTED not in host.disk.list():
        await host.disk.replace(_STARTED, b"")
