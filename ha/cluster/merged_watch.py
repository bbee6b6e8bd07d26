"""One stream of changes from the informers of several API servers.

All servers report the same changes in the same order, each at its own pace. The first report of a change counts. A
server that lags behind reports only versions that are older than the merged copy, or objects that are already deleted.

A rollback of the store breaks this order. See `MergedWatch.roll_back`.
"""

from __future__ import annotations

from collections import deque

from ha.model.kube.informer import OnChange
from ha.model.kube.kinds import Object
from ha.model.kube.meta import object_key, resource_version
from ha.model.kube.workqueue import Key

_REMEMBERED_DELETIONS = 10_000
_REMEMBERED_VERSIONS = 10_000


class MergedWatch:
    """Pass `update` to each informer. `on_change` receives every change once."""

    def __init__(self, on_change: OnChange) -> None:
        self._on_change = on_change
        self._objects: dict[Key, Object] = {}
        self._deleted: dict[str, None] = {}
        """Uids, the oldest first."""
        self._reported: deque[tuple[str, int]] = deque(maxlen=_REMEMBERED_VERSIONS)
        self._abandoned: set[tuple[str, int]] = set()
        self._outdated: set[Key] = set()
        """The objects without a report since the last rollback."""

    def roll_back(self, kept_revision: int) -> None:
        """Accept the older objects of a repaired store. The informers must list again.

        The cache of an API server may repeat the abandoned changes. Those that were reported before are ignored.
        """
        self._abandoned |= {(uid, version) for uid, version in self._reported if version > kept_revision}
        self._outdated = set(self._objects)
        self._deleted.clear()

    def list(self) -> list[Object]:
        return list(self._objects.values())

    def update(self, old: Object | None, new: Object | None) -> None:
        reported = new or old
        assert reported is not None, "a change has an old or a new object"
        key, uid = object_key(reported), reported["metadata"]["uid"]
        if uid in self._deleted or (new is not None and (uid, resource_version(new)) in self._abandoned):
            return
        known, is_outdated = self._objects.get(key), key in self._outdated
        self._outdated.discard(key)
        if known is not None and known["metadata"]["uid"] != uid:
            replaces_known = old is not None and old["metadata"]["uid"] == known["metadata"]["uid"]
            if not (replaces_known or is_outdated) and resource_version(reported) < resource_version(known):
                return  # a predecessor that only a lagging server has seen
            self._delete(known)  # another object has taken its name
            known = None
        if new is None:
            self._delete(known or reported)
        elif known is None or resource_version(new) > resource_version(known) or (is_outdated and new != known):
            self._objects[key] = new
            self._reported.append((uid, resource_version(new)))
            self._on_change(known, new)

    def _delete(self, obj: Object) -> None:
        self._objects.pop(object_key(obj), None)
        self._deleted[obj["metadata"]["uid"]] = None
        if len(self._deleted) > _REMEMBERED_DELETIONS:
            del self._deleted[next(iter(self._deleted))]
        self._on_change(obj, None)
