"""The true history of the store: every revision, recorded when it is first applied and never compacted.

A repair that abandons history takes the ledger back.

Monitors compare responses with it. It shares no code with the store.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right, insort
from collections.abc import Sequence
from operator import attrgetter

import orjson
import trio

from ha.model.etcd.api import KeyValue
from ha.model.kube.kinds import Object

_mod_revision = attrgetter("mod_revision")


class Ledger:
    def __init__(self) -> None:
        self.revision = 1
        self.epoch = 0
        """How many rollbacks have replaced the history."""
        self.restores_total = 0
        self.times_s: dict[int, float] = {}
        """When each revision was first applied."""
        self._keys: list[bytes] = []
        self._versions: dict[bytes, list[KeyValue]] = {}
        self._log: list[KeyValue] = []

    def append(self, revision: int, changes: Sequence[KeyValue]) -> None:
        self.revision, self.times_s[revision] = revision, trio.current_time()
        self._log += changes
        for kv in changes:
            if kv.key not in self._versions:
                insort(self._keys, kv.key)
            self._versions.setdefault(kv.key, []).append(kv)

    def reset(self, changes: Sequence[KeyValue], revision: int) -> None:
        """Continue after `revision`, with only these changes before it."""
        times_s = {revision: trio.current_time()} | self.times_s
        self._keys, self._versions, self._log = [], {}, []
        self.append(revision, changes)
        self.epoch, self.times_s = self.epoch + 1, times_s

    def get(self, key: bytes, revision: int = 0) -> KeyValue | None:
        """Return a key as of a revision. 0: the latest one."""
        versions = self._versions.get(key, [])
        count = bisect_right(versions, revision or self.revision, key=_mod_revision)
        return versions[count - 1] if count and versions[count - 1].version else None

    def since(self, key: bytes, revision: int) -> list[KeyValue | None]:
        """Return all states of a key from a revision on. None: it did not exist."""
        versions = self._versions.get(key, [])
        later = versions[bisect_right(versions, revision, key=_mod_revision) :]
        return [self.get(key, revision), *(kv if kv.version else None for kv in later)]

    def range(self, first: bytes, end: bytes, revision: int = 0) -> list[KeyValue]:
        """Return the keys in ``[first, end)`` as of a revision."""
        keys = self._keys[bisect_left(self._keys, first) : bisect_left(self._keys, end)]
        return [kv for key in keys if (kv := self.get(key, revision)) is not None]

    def changes(self, after: int, last: int) -> list[KeyValue]:
        """Return the changes of the revisions in ``(after, last]``."""
        log = self._log
        return log[bisect_right(log, after, key=_mod_revision) : bisect_right(log, last, key=_mod_revision)]


def object_of(kv: KeyValue) -> Object:
    """Decode an object of the API. It has no resourceVersion."""
    obj: Object = orjson.loads(kv.value)
    return obj
