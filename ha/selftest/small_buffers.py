"""Lowers the limits of simulated components, so that a short, light load reaches them.

Otherwise the code for a full buffer, a second page or a timeout rarely runs. FoundationDB's simulator does the same.
API watches get lower limits only for ConfigMaps, which the clients write. The observer must see every Pod change.
"""
# ruff: noqa: SLF001  (the limits are private)

from __future__ import annotations

from contextlib import AbstractContextManager

import trio

from ha.model.controlplane.apiserver import cache
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.controlplane.apiserver.watching import Watcher
from ha.model.etcd import machine, watch, watch_stream
from ha.model.kube import informer
from ha.model.kube.kinds import CONFIG_MAP
from ha.model.raft import replica, replication, snapshots, transport
from ha.model.raft.waiting import Timeouts
from ha.world.sim.escape import patched

_BOOKMARK_S = 0.2
_TIMEOUT_SHARE = 0.15
"""The factor for etcd's request timeout. It makes etcd time out before its clients do."""
_STORE_ALONE = [
    (snapshots, "PIECE_BYTES", 256),
    (machine, "_PART_BYTES", 256),
    (replication, "WINDOW_BYTES", 1024),
    (replica, "FORWARD_BYTES", 128),
    (replica, "MAX_INBOX", 2),
    (transport, "DIRECT_BYTES", 256),
    (watch_stream, "FRAGMENT_BYTES", 64),
]
"""Limits for etcd alone. With the large objects of a control plane, they would slow the simulation."""


def small_buffers(*, is_store_alone: bool = False) -> AbstractContextManager[None]:
    init_cache, init_timeouts, bookmark_s = cache.ResourceCache.__init__, Timeouts.__init__, Watcher._next_bookmark_s

    def init_small_cache(self: cache.ResourceCache, strategy: Strategy, *, log_size: int) -> None:
        init_cache(self, strategy, log_size=2 if strategy.kind is CONFIG_MAP else log_size)

    def early_bookmark_s(self: Watcher) -> float:
        is_early = self._kind is CONFIG_MAP and self._options.bookmarks
        return trio.current_time() + _BOOKMARK_S if is_early else bookmark_s(self)

    return patched(
        [
            *(_STORE_ALONE if is_store_alone else []),
            (watch, "BUFFERED_EVENTS_MAX", 1),
            (watch, "CATCH_UP_EVENTS", 12),
            (replication, "BATCH_BYTES", 512),
            (snapshots, "CHUNK_BYTES", min(2048, snapshots.CHUNK_BYTES)),
            (Timeouts, "__init__", lambda self, timeout_s: init_timeouts(self, _TIMEOUT_SHARE * timeout_s)),
            (cache, "_PAGE", 20),
            (cache.ResourceCache, "__init__", init_small_cache),
            (Watcher, "_next_bookmark_s", early_bookmark_s),
            (informer, "_PAGE", 4),
        ]
    )
