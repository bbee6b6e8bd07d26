"""The node's heartbeat: renews its Lease in the namespace kube-node-lease (KEP-589).

Upstream's kubelet sends everything over one HTTP/2 connection. Its heartbeats stay on a paused API server until a ping
fails (45 s), and on an API server without etcd until that server shuts down. After a failure it closes only idle
connections, and its watches keep that one busy. It tries an update five times without a pause, then reads the Lease
with a back-off (component-helpers, ``apimachinery/lease/controller.go``).

The hardened kubelet renews whenever any API server is available. After a failure, its next attempt opens a new
connection. It then also resets its other client, whose watches may hang on the same server.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from math import ceil

import trio

from ha.http import HttpError
from ha.model.kube.client import KubeClient
from ha.model.kube.errors import ApiError, Tolerating
from ha.model.kube.kinds import LEASE, Object
from ha.model.kube.meta import micro_time
from ha.model.node.kubelet.config import Config
from ha.world import Host

_NAMESPACE = "kube-node-lease"
_RETRY_MIN_S = 0.2
_UPDATES = 5
_JITTER = 0.04


class NodeLease:
    """Renews the Lease of one node. `node` returns the Node, which owns the Lease, once it is registered.

    `on_connection_failure` is called when a request got no response.
    """

    def __init__(
        self,
        client: KubeClient,
        config: Config,
        *,
        host: Host,
        node: Callable[[], Object | None],
        on_connection_failure: Callable[[], Awaitable[None]] | None,
    ) -> None:
        self.renewals = 0
        self.failures = 0
        self._client = client
        self._name = config.node_name
        self._host = host
        self._node = node
        self._duration_s = config.node_lease_duration_s
        self._renew_s = config.node_lease_renew_s
        self._on_connection_failure = on_connection_failure
        self._updates = 1 if config.read_idle_s is None else _UPDATES
        self._lease: Object | None = None

    async def run(self) -> None:
        """Renew until cancelled."""
        retry_s = _RETRY_MIN_S
        while True:
            if await self._try_renew():
                retry_s = _RETRY_MIN_S
                await trio.sleep(self._renew_s * self._host.random.uniform(1.0, 1.0 + _JITTER))
            else:
                await trio.sleep(retry_s * self._host.random.uniform(0.5, 1.0))
                retry_s = min(retry_s * 2, self._renew_s)

    async def _try_renew(self) -> bool:
        try:
            await self._renew()
        except (ApiError, HttpError) as error:
            self._note_failure(error)
            self._lease = None
            await self._client.reset()
            if isinstance(error, HttpError) and self._on_connection_failure is not None:
                await self._on_connection_failure()
            return False
        self.renewals += 1
        return True

    async def _renew(self) -> None:
        if self._lease is None:
            self._lease = await self._get()
        if self._lease is None:
            self._lease = await self._client.create(LEASE, self._body(None), _NAMESPACE)
        else:
            self._lease = await self._update(self._lease)

    async def _update(self, lease: Object) -> Object:
        for _ in range(self._updates - 1):
            try:
                return await self._client.update(LEASE, self._body(lease))
            except (ApiError, HttpError) as error:
                self._note_failure(error)
                if isinstance(error, ApiError) and error.status == 409:
                    lease = await self._get() or lease
        return await self._client.update(LEASE, self._body(lease))

    def _note_failure(self, error: Exception) -> None:
        self.failures += 1
        self._host.log("node lease not renewed", error=str(error))

    async def _get(self) -> Object | None:
        with Tolerating(404):
            return await self._client.get(LEASE, self._name, _NAMESPACE)
        return None

    def _body(self, lease: Object | None) -> Object:
        meta = dict(lease["metadata"]) if lease is not None else {"name": self._name, "namespace": _NAMESPACE}
        node = self._node()
        if node is not None:
            owner = {"apiVersion": "v1", "kind": "Node", "name": self._name, "uid": node["metadata"]["uid"]}
            meta["ownerReferences"] = [owner]
        return {
            "apiVersion": LEASE.api_version,
            "kind": LEASE.kind,
            "metadata": meta,
            "spec": {
                "holderIdentity": self._name,
                "leaseDurationSeconds": max(1, ceil(self._duration_s)),
                "renewTime": micro_time(self._host.wall_clock()),
            },
        }
