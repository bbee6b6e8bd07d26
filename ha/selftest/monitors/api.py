"""Monitors of the API: gets, lists, watches and informer caches must match the ledger."""
# ruff: noqa: SLF001  (monitors read private state)

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from typing import NamedTuple

from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.list_options import ListOptions
from ha.model.controlplane.apiserver.reading import ListResult, Reader
from ha.model.etcd.api import KeyValue
from ha.model.kube.client import KubeClient, ObjectList, Watch, WatchEvent
from ha.model.kube.errors import ApiError
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import Kind, Object
from ha.model.kube.meta import labels_of, object_key, uid_of
from ha.selftest.monitors.base import Call, LedgerMonitor, Patch, around, before
from ha.selftest.monitors.ledger import Ledger, object_of
from ha.system import Findings
from ha.world.sim import current_node

_BEHIND_REVISIONS = 10
_SUPPORTED_FIELDS = ("", "metadata.name", "spec.nodeName")


class _Collection(NamedTuple):
    """What a list or a watch selects. Each selector is empty, or one ``name=value``."""

    kind: Kind
    namespace: str | None
    labels: str
    fields: str

    @property
    def is_supported(self) -> bool:
        """Whether `selects` can evaluate the selectors."""
        is_simple = all(one.count("=") == 1 and not set(one) & set(",!") for one in (self.labels, self.fields) if one)
        return is_simple and self.kind.storable and self.fields.partition("=")[0] in _SUPPORTED_FIELDS

    @property
    def prefix(self) -> bytes:
        return (self.kind.key(self.namespace, "") if self.namespace else self.kind.prefix).encode()

    def selects(self, kv: KeyValue | None) -> bool:
        if kv is None or not kv.version:
            return False
        label, _, value = self.labels.partition("=")
        if label and labels_of(object_of(kv)).get(label) != value:
            return False
        path, _, value = self.fields.partition("=")
        parent, _, field = path.partition(".")
        return not path or object_of(kv)[parent].get(field, "") == value

    def versions(self, ledger: Ledger, revision: int) -> list[tuple[bytes, int]]:
        """Return the key and resource version of each object at a revision."""
        kvs = ledger.range(self.prefix, self.prefix + b"\xff", revision)
        return [(kv.key, kv.mod_revision) for kv in kvs if self.selects(kv)]


class _CheckedWatch:
    """Forwards the events of a watch. Reports any event that is not the next change in the ledger."""

    def __init__(
        self, events: Watch, collection: _Collection, position: int, ledger: Ledger, report: Callable[[str], None]
    ) -> None:
        self._events, self._collection, self._position = events, collection, position
        self._ledger, self._report = ledger, report
        self._expected: deque[tuple[str, bytes, int]] = deque()

    def __aiter__(self) -> _CheckedWatch:
        return self

    async def __anext__(self) -> WatchEvent:
        event = await anext(self._events)
        kind, revision = self._collection.kind, _revision(event.object)
        is_in_range = self._position <= revision <= self._ledger.revision
        self._advance(revision)
        received = None if event.type == "BOOKMARK" else (event.type, *_version(kind, event.object))
        expected = self._expected.popleft() if self._expected else None
        if received != expected or not is_in_range:
            wanted = f"{expected[0]} of {expected[1].decode()} at {expected[2]}" if expected else "no event"
            self._report(f"a watch of {kind.plural} received {event.type} at revision {revision}, expected {wanted}")
        return event

    def _advance(self, revision: int) -> None:
        prefix, selects = self._collection.prefix, self._collection.selects
        for kv in self._ledger.changes(self._position, revision):
            if kv.key.startswith(prefix):
                old, new = selects(self._ledger.get(kv.key, kv.mod_revision - 1)), selects(kv)
                if old or new:
                    type_ = "MODIFIED" if old and new else "ADDED" if new else "DELETED"
                    self._expected.append((type_, kv.key, kv.mod_revision))
        self._position = revision


class ApiMonitor(LedgerMonitor):
    def __init__(self, findings: Findings, ledger: Ledger) -> None:
        super().__init__(findings, ledger)
        self._pages: dict[tuple[_Collection, str], tuple[int, int]] = {}
        """By continue token: the revision of the list, and the number of objects before the next page."""
        self._notified: defaultdict[Informer, dict[str, int]] = defaultdict(dict)
        """The resource versions that each informer has delivered to its handlers, by uid."""

    def patches(self) -> list[Patch]:
        return [
            around(KubeClient, "get", self._check_get),
            around(KubeClient, "list", self._check_list),
            around(KubeClient, "watch", self._check_watch),
            around(KubeClient, "update", self._check_update),
            around(KubeClient, "delete", self._check_delete),
            around(Reader, "list", self._check_served_list),
            around(Informer, "_notify", self._note_notification),
            around(Informer, "_watch", self._check_informer),
            before(WatchCache, "apply", self._note_lag),
        ]

    async def _check_get(
        self,
        call: Call[Object],
        _client: object,
        kind: Kind,
        name: str,
        namespace: str | None = None,
        *,
        resource_version: str | None = None,
    ) -> Object:
        key, oldest = kind.key(namespace, name), max(1, int(resource_version or self._ledger.revision))
        try:
            obj = await call()
        except ApiError as error:
            if error.reason == "NotFound" and None not in self._ledger.since(key.encode(), oldest):
                self._report(f"a get did not find {key}, which exists")
            raise
        if not any(kv and kv.mod_revision == _revision(obj) for kv in self._ledger.since(key.encode(), oldest)):
            self._report(f"a get returned {key} at {_revision(obj)}, which was outdated at revision {oldest}")
        return obj

    async def _check_list(
        self, call: Call[ObjectList], _client: object, kind: Kind, namespace: str | None = None, **options: str
    ) -> ObjectList:
        """All pages of a list match the ledger at one revision, which is at least as new as requested."""
        oldest = int(options.get("resource_version") or self._ledger.revision)
        page, collection = await call(), _collection(kind, namespace, options)
        if not collection.is_supported:
            return page
        token = options.get("continue_")
        revision, first = self._pages[collection, token] if token else (int(page.resource_version), 0)
        if not token and revision < oldest:
            self._report(f"a list of {kind.plural} returned revision {revision}, expected at least {oldest}")
        expected, count = collection.versions(self._ledger, revision)[first:], len(page.items)
        if page.continue_:
            self._pages[collection, page.continue_] = (revision, first + count)
        if (
            [_version(kind, item) for item in page.items] != (expected[:count] if page.continue_ else expected)
            or int(page.resource_version) != revision
            or page.remaining not in (0, len(expected) - count)
            or (oldest and count > int(options.get("limit") or count))
        ):
            self._report(f"a page of {kind.plural} differs from the store at revision {revision}")
        return page

    async def _check_served_list(
        self, call: Call[ListResult], _reader: object, _strategy: object, _namespace: object, options: ListOptions
    ) -> ListResult:
        """A consistent list is current. Checked in the server, because network latency hides a short cache lag."""
        newest = self._ledger.revision
        result = await call()
        if not options.resource_version and not options.continue_ and result.revision < newest:
            self._report(f"{current_node()} served a stale list: revision {result.revision}, expected {newest}")
        return result

    @asynccontextmanager
    async def _check_watch(
        self,
        call: Callable[[], AbstractAsyncContextManager[Watch]],
        _client: object,
        kind: Kind,
        namespace: str | None = None,
        **options: str,
    ) -> AsyncIterator[AsyncIterator[WatchEvent]]:
        collection, position = _collection(kind, namespace, options), int(options["resource_version"] or 0)
        async with call() as events:
            is_checked = position and collection.is_supported
            yield _CheckedWatch(events, collection, position, self._ledger, self._report) if is_checked else events

    async def _check_update(self, call: Call[Object], _client: object, kind: Kind, obj: Object, **_: object) -> Object:
        expected, newest = int(obj["metadata"].get("resourceVersion") or 0), self._ledger.revision
        updated = await call()
        key, revision = _version(kind, updated)
        replaced = self._ledger.get(key, max(revision - 1, newest))
        if expected and (replaced is None or replaced.mod_revision != expected):
            self._report(f"an update of {key.decode()} succeeded with the outdated resource version {expected}")
        return updated

    async def _check_delete(
        self,
        call: Call[Object],
        _client: object,
        kind: Kind,
        name: str,
        namespace: str | None = None,
        **options: object,
    ) -> Object:
        key, uid, newest = kind.key(namespace, name), options.get("uid"), self._ledger.revision
        result = await call()
        if uid and not any(kv and uid_of(object_of(kv)) == uid for kv in self._ledger.since(key.encode(), newest)):
            self._report(f"a deletion of {key} succeeded with the uid of another object")
        return result

    def _note_notification(
        self, call: Callable[[], None], informer: Informer, old: Object | None, new: Object | None
    ) -> None:
        if new is not None:
            self._notified[informer][uid_of(new)] = _revision(new)
        elif old is not None:
            self._notified[informer].pop(uid_of(old), None)
        call()

    async def _check_informer(self, call: Call[None], informer: Informer) -> None:
        """Before each watch, the cache matches the ledger, and the handlers have received every change."""
        kind, revision, objects = informer.kind, int(informer.resource_version), informer.objects.values()
        collection = _Collection(kind, informer._namespace, "", informer._field_selector)
        versions = sorted(_version(kind, obj) for obj in objects)
        if collection.is_supported and versions != collection.versions(self._ledger, revision):
            self._report(f"an informer of {kind.plural} differs from the store at revision {revision}")
        if self._notified[informer] != {uid_of(obj): _revision(obj) for obj in objects}:
            self._report(f"an informer of {kind.plural} did not deliver every change up to revision {revision}")
        await call()

    def _note_lag(self, node: str, cache: WatchCache, _batch: object) -> None:
        if self._ledger.revision - cache.revision > _BEHIND_REVISIONS:
            self._note("API server behind", node)


def _collection(kind: Kind, namespace: str | None, options: dict[str, str]) -> _Collection:
    return _Collection(kind, namespace, options.get("label_selector", ""), options.get("field_selector", ""))


def _revision(obj: Object) -> int:
    return int(obj["metadata"]["resourceVersion"])


def _version(kind: Kind, obj: Object) -> tuple[bytes, int]:
    return kind.key(*object_key(obj)).encode(), _revision(obj)
