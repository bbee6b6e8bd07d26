"""Creations of unique ConfigMaps, which are never deleted. Every acknowledged one must exist in the end."""

from __future__ import annotations

from collections.abc import Sequence

import trio

from ha.cluster.workloads.clients import ApiClient
from ha.cluster.workloads.context import ClusterContext, read_all, retry, take_turns
from ha.history import Operation
from ha.workload import NotSetUpError
from ha.workload.pacing import Arrivals


class Create:
    def __init__(self, context: ClusterContext) -> None:
        self._context = context
        self._clients = context.api_clients()
        self._keys: list[str] = []

    async def set_up(self) -> None:
        client = self._clients[0]
        error = await retry(client, client.ensure_namespace, patience_s=self._context.patience_s)
        if error is not None:
            raise NotSetUpError(f"workload {self._context.name}: {error}")

    async def run(self, arrivals: Arrivals, until: trio.Event) -> None:
        await take_turns(self._clients, arrivals, self._turn, until)

    async def read_back(self) -> Sequence[Operation]:
        """Read every key, including those with an unknown outcome."""
        return await read_all(self._clients, self._keys, patience_s=self._context.patience_s)

    async def _turn(self, client: ApiClient) -> None:
        value = client.new_value()
        self._keys.append(value)
        await client.invoke("create", value, value=value)
