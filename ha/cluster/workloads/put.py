"""Puts of unique keys into etcd. Every acknowledged key must exist in the end.

Large values make large snapshots, which are sent in several pieces. The values are random, because a snapshot may be
compressed. Large batches make more events than a watcher buffers.
"""

from __future__ import annotations

from ha.cluster.workloads.clients import StoreClient
from ha.cluster.workloads.context import ClusterContext
from ha.cluster.workloads.store_driver import StoreDriver
from ha.history import Operation
from ha.history.store import Put, StoreRequest, Txn


class PutRequests:
    """See `ha.cluster.workloads.store_driver.RequestGenerator`."""

    kept_lease: int | None = None

    def __init__(self, client: StoreClient, value_bytes: int, batch: int = 1) -> None:
        self._client = client
        self._value_bytes = value_bytes
        self._batch = batch

    def next(self, now_s: float) -> StoreRequest:  # noqa: ARG002  (see RequestGenerator)
        return self._put() if self._batch == 1 else Txn(success=[self._put() for _ in range(self._batch)])

    def _put(self) -> Put:
        """Return a put of a new key. Its value begins with the name of the key."""
        client, name = self._client, self._client.new_value()
        padding = client.random.randbytes(self._value_bytes // 2).hex()
        value = f"{name} {padding}"[: max(self._value_bytes, len(name))]
        return Put(f"{client.workload}/{name.removeprefix(client.workload + '-')}", value)

    def update(self, operation: Operation) -> None:
        pass


def put_driver(context: ClusterContext) -> StoreDriver:
    return StoreDriver(context, lambda client, _keys: PutRequests(client, context.spec.value_bytes, context.spec.batch))
