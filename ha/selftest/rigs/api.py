"""The rig of the API server's storage: one client writes, lists and watches, while the store lags, fails and compacts.

No other client writes these objects. So their history follows from the responses, and determines every later response.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from urllib.parse import urlencode

import orjson
import trio

from ha import http
from ha.concurrency import background
from ha.model.controlplane import apiserver
from ha.model.etcd.api import DeleteRangeRequest, PutRequest, RangeRequest, RangeResult
from ha.model.kube.kinds import CONFIG_MAP, CUSTOM_RESOURCE_DEFINITION, EVENT, POD, SECRET, Kind, Object
from ha.model.kube.meta import resource_version as _version
from ha.selftest.rigs.base import INSTANT_S, Network, Rig
from ha.selftest.rigs.store import FakeEtcd
from ha.world import Address

API_SERVER = Address("192.0.2.1", 6443)
_WIDGET = Kind("example.com", "v1", "Widget", "widgets", True)
_WIDGETS = "/registry/example.com/widgets/default/"
_SCHEMA = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
_TYPES = {"PATCH": "application/merge-patch+json", "APPLY": "application/apply-patch+yaml"}
_STEPS, _LOG_SIZE, _SETTLE_S = 90, 4, 0.01
_BOOKMARK_S, _COMPACTION_S, _CACHE_WAIT_S, _EVENT_TTL_S = 0.7, 4.0, 0.2, 20


@asynccontextmanager
async def api_server(rig: Rig, net: Network, store: FakeEtcd, config: apiserver.Config) -> AsyncIterator[trio.Nursery]:
    """Run an API server that is ready."""
    async with background() as nursery:
        await nursery.start(apiserver.run, rig.host("control-plane", net), config, store)
        await trio.sleep(1.0)
        response = await http.Client(net, API_SERVER).request("GET", "/readyz", timeout_s=1.0)
        rig.require(response.status == 200, "the API server is not ready")
        await trio.lowlevel.checkpoint()
        yield nursery


async def run_api(rig: Rig) -> None:
    net, store = Network(), FakeEtcd()
    config = apiserver.Config(
        name="rig",
        etcd=[],
        store_request_timeout_s=_CACHE_WAIT_S,
        watch_bookmark_period_s=_BOOKMARK_S,
        watch_log_size=_LOG_SIZE,
        compaction_interval_s=_COMPACTION_S,
        event_ttl_s=_EVENT_TTL_S,
    )
    async with api_server(rig, net, store, config) as nursery:
        nursery.start_soon(_check_compaction, rig, store)
        for kind in (CONFIG_MAP, POD, _WIDGET):
            await _Client(rig, http.Client(net, API_SERVER), store, kind).play()
        revision = store.machine.store.revision
        await trio.sleep(3 * _COMPACTION_S + _SETTLE_S)  # a compaction fails if the client has compacted further
        rig.require(store.machine.store.compact_revision >= revision, "the API server does not compact the store")


async def _check_compaction(rig: Rig, store: FakeEtcd) -> None:
    """The API server keeps the history of at least one interval."""
    while True:
        revision = store.machine.store.revision
        await trio.sleep(_COMPACTION_S - _SETTLE_S)
        turn = store.machine.store.range(RangeRequest(b"compact_rev_key"))
        assert isinstance(turn, RangeResult), "the current revision can always be read"
        compacted = int(turn.kvs[0].value) if turn.kvs else 0
        rig.require(compacted <= revision, "the API server compacts recent history")


@dataclass
class _Watch:
    """`position`: the revision after which it must send every change. `expected`: the events that are due."""

    query: Mapping[str, str]
    position: int
    expected: list[tuple[str, str, int]]
    may_expire: bool
    bookmarks: list[int] = field(default_factory=list)


class _Client:
    """Uses the objects of one kind."""

    def __init__(self, rig: Rig, client: http.Client, store: FakeEtcd, kind: Kind) -> None:
        self._rig, self._random, self._client, self._store, self._kind = rig, rig.random, client, store, kind
        self._history: list[tuple[int, Object | None, Object | None]] = []
        """Revision, old object, new object."""
        self._watches: list[_Watch] = []
        self._first = self._relisted = 0

    async def play(self) -> None:
        if self._kind is _WIDGET:
            await self._define()
        await trio.sleep(_SETTLE_S)
        self._first = self._revision
        actions = {self._write: 9, self._list: 4, self._get: 1, self._start_watch: 3, self._lag: 2, self._fail: 1}
        async with background() as self._nursery:
            for _ in range(_STEPS):
                await self._random.choices(list(actions), list(actions.values()))[0]()
                await trio.sleep(self._random.uniform(_SETTLE_S, 0.15))
                self._rig.require(not any(one.expected for one in self._watches), "a watch misses an event")
            await self._check_metrics()
        if self._kind is _WIDGET:
            await self._redefine()
        elif self._kind is CONFIG_MAP:
            await self._check_owners()
        await self._check_expiry()

    async def _check_metrics(self) -> None:
        """Check that the metrics show no leaked watch."""
        lines = (await self._client.request("GET", "/metrics", timeout_s=1.0)).body.decode().splitlines()
        values = {line.split("{")[0].split()[0]: line.split()[-1] for line in lines if line}
        expected = {"apiserver_longrunning_requests": len(self._watches), "apiserver_watch_cache_following": 1}
        for name, value in expected.items():
            self._rig.require(float(values[name]) == value, f"{name} is {values[name]}, expected {value}")

    async def _redefine(self) -> None:
        """Objects follow the store while their kind is not served, and appear in a new version."""
        await self._define("v1", is_served=False)
        if self._random.random() < 0.5:
            await self._store.compact(await self._delete_in_store(is_stalled=True))
            self._store.watches_stalled = False
            self._store.drop_watches()
            await trio.sleep(0.25)
        await self._delete_in_store(is_stalled=False)
        for versions in (("v1",), ("v1", "v2")):
            await self._define(*versions)
            found = await self._request("GET", _WIDGET.path("default").replace("v1", versions[-1]), {})
            self._rig.require([*map(_name, found["items"])] == [*self._state()], "a served version has wrong objects")

    async def _delete_in_store(self, *, is_stalled: bool) -> int:
        """Delete an object as another API server would. Return a later revision."""
        self._store.watches_stalled = is_stalled
        for name, obj in list(self._state().items())[:1]:
            await self._store.txn([], [DeleteRangeRequest(f"{_WIDGETS}{name}".encode())])
            self._record(obj, None)
        for value in (b"1", b"2"):
            await self._store.txn([], [PutRequest(b"other", value)])
        return self._revision

    async def _check_owners(self) -> None:
        """Server-side apply changes nothing the second time, and conflicts with a field that an update has taken."""
        path, body = CONFIG_MAP.path("kube-public", "applied"), self._new("applied", {"rig": "left"})
        first = await self._request("APPLY", path, {"fieldManager": "one"}, body)
        await trio.sleep(1.0)
        second = await self._request("APPLY", path, {"fieldManager": "one"}, body)
        self._rig.require(first == second, "a repeated apply changes an object")
        await self._request("PATCH", path, {"fieldManager": "two"}, self._new("applied", {"rig": "right"}))
        await self._request("APPLY", path, {"fieldManager": "one"}, body, 409)

    async def _define(self, *served: str, is_served: bool = True) -> None:
        """Define the custom kind, or change its versions."""
        versions = [{"name": v, "served": is_served, "storage": v == "v1", "schema": _SCHEMA} for v in served or ["v1"]]
        names = {"kind": _WIDGET.kind, "plural": _WIDGET.plural}
        spec = {"group": _WIDGET.group, "scope": "Namespaced", "names": names, "versions": versions}
        name = "widgets.example.com"
        path = CUSTOM_RESOURCE_DEFINITION.path(None, name if served else None)
        await self._request("PATCH" if served else "POST", path, {}, {"metadata": {"name": name}, "spec": spec})
        await trio.sleep(0.5)

    async def _check_expiry(self) -> None:
        event = {"metadata": {"generateName": "rig-"}, "involvedObject": {"namespace": "default"}}
        name = (await self._request("POST", EVENT.path("default"), {}, event))["metadata"]["name"]
        leases = self._store.machine.leases
        ttls_s = [
            ttl_s for one, ttl_s in leases.ttls_s.items() if EVENT.key("default", name).encode() in leases.keys(one)
        ]
        self._rig.require(
            len(ttls_s) == 1 and _EVENT_TTL_S <= ttls_s[0] <= 1.1 * _EVENT_TTL_S, "an Event has a wrong TTL"
        )
        self._rig.require(all(len(leases.keys(one)) == 1 for one in leases.ttls_s), "an Event reuses an old lease")

    # ---- the model

    @property
    def _revision(self) -> int:
        return self._store.machine.store.revision

    def _state(self, revision: int = 0) -> dict[str, Object]:
        latest = {_name(new or old): new for at, old, new in self._history if at <= (revision or at)}
        return {name: obj for name, obj in sorted(latest.items()) if obj}

    def _old_revision(self) -> int:
        """Draw a revision near one of the last changes."""
        revisions = [at for at, _, _ in self._history[-3 * _LOG_SIZE :]] or [self._first]
        return max(self._first, self._random.choice(revisions) - self._random.randrange(2))

    def _selectors(self) -> dict[str, str]:
        fields = ["", "", "metadata.name=rig-a", *["spec.nodeName=left"] * 3 * (self._kind is POD)]
        return {"labelSelector": self._random.choice(["rig", "rig=left"]), "fieldSelector": self._random.choice(fields)}

    async def _request(
        self, method: str, path: str, query: Mapping[str, object], body: Object | None = None, status: int = 0
    ) -> Object:
        """Send a request, and require `status`. 0 accepts any success."""
        target = f"{path}?{urlencode({name: value for name, value in query.items() if value != ''})}"
        headers, method = {"content-type": _TYPES.get(method, "application/json")}, method.replace("APPLY", "PATCH")
        data = b"" if body is None else orjson.dumps(body)
        response = await self._client.request(method, target, body=data, headers=headers, timeout_s=10.0)
        is_right = response.status == status if status else response.status < 300
        self._rig.require(is_right, f"{method} {target} returns {response.status}, expected {status or 'success'}")
        await trio.lowlevel.checkpoint_if_cancelled()
        decoded: Object = orjson.loads(response.body)
        return decoded

    # ---- writes

    async def _write(self) -> None:
        """Create, change or delete an object. Some requests are dry runs, or have a wrong precondition."""
        random, name = self._random, f"rig-{self._random.choice('abcd')}"
        old, is_dry = self._state().get(name), random.random() < 0.12
        method = random.choice(
            ["POST", "PUT", "PATCH", "PATCH", "PATCH", "DELETE"] if old else ["POST"] * 4 + ["PATCH"]
        )
        labels = {"rig": random.choice(["left", "right"]), "turn": random.choice("abc")}
        body: Object = (
            self._new(name, labels)
            if method == "POST" or not old
            else {**old, "metadata": old["metadata"] | {"labels": labels}}
        )
        status = 409 if old and method == "POST" else 404 if not old and method != "POST" else 0
        if old and method in ("PUT", "PATCH") and random.random() < 0.25:
            body["metadata"] |= random.choice([{"resourceVersion": "1"}, {"uid": "0" * 8}])
            status = 409
        path = self._kind.path("default", None if method == "POST" else name)
        query = {"dryRun": "All" * is_dry, "gracePeriodSeconds": 0 if method == "DELETE" else ""}
        new = await self._request(method, path, query, None if method == "DELETE" else body, status)
        if status:
            return
        if method != "DELETE":
            self._rig.require(new["metadata"]["labels"] == labels, f"{method} returns other labels")
        if old and method != "DELETE" and old["metadata"]["labels"] == labels:
            self._rig.require(_version(new) == _version(old), "a write without a change has a new version")
        elif not is_dry:
            self._record(old, None if method == "DELETE" else new)

    def _new(self, name: str, labels: Mapping[str, str]) -> Object:
        obj: Object = {"apiVersion": self._kind.api_version, "kind": self._kind.kind}
        if self._kind is POD:
            obj["spec"] = {"nodeName": labels["rig"], "containers": [{"name": "pause", "image": "pause:3.10"}]}
        return obj | {"metadata": {"name": name, "labels": labels}}

    def _record(self, old: Object | None, new: Object | None) -> None:
        self._history.append((_version(new) if new else self._revision, old, new))
        for watch in self._watches:
            watch.expected += _events(watch.query, self._history[-1:])

    # ---- reads

    async def _get(self, versions: tuple[str, ...] = ("", "0")) -> None:
        name = f"rig-{self._random.choice('abcd')}"
        path, expected = self._kind.path("default", name), self._state().get(name)
        query = {"resourceVersion": self._random.choice(versions)}
        if self._random.random() < 0.15:
            await self._request("GET", path, {"resourceVersion": self._revision + 100}, status=504)
        found = await self._request("GET", path, query, status=200 if expected else 404)
        self._rig.require(not expected or found == expected, "a get returns another object than the last write")

    async def _list(self, modes: tuple[str, ...] = ("current", "any", "recent", "exact", "future")) -> None:
        """List in pages, with writes between them."""
        random, path, mode = self._random, self._kind.path("default"), self._random.choice(modes)
        selectors, limit = self._selectors() if random.random() < 0.5 else {}, random.randrange(4)
        wanted = str({"current": "", "any": 0, "future": self._revision + 100}.get(mode, self._old_revision()))
        query = {"resourceVersion": wanted, "resourceVersionMatch": "Exact" if mode == "exact" else ""}
        revision, seen = int(wanted) if mode == "exact" else self._revision, 0
        if mode == "recent":
            query["resourceVersionMatch"] = "NotOlderThan"
        while True:
            is_gone = (mode == "exact" or seen) and revision < self._store.machine.store.compact_revision
            status = 504 if mode == "future" else 410 if is_gone else 200
            page = await self._request("GET", path, {**query, **selectors, "limit": limit or ""}, status=status)
            if status != 200:
                return
            meta, items = page["metadata"], [one for one in page["items"] if _name(one).startswith("rig-")]
            is_fixed = mode == "exact" or seen
            is_current = _version(page) == revision if is_fixed else _version(page) >= revision
            self._rig.require(is_current, f"a list with {query} has the revision {_version(page)}, expected {revision}")
            revision = _version(page)
            rest = [obj for obj in self._state(revision).values() if _selects(selectors, obj)][seen:]
            expected = rest[: limit if limit and mode != "any" else None]
            self._rig.require([*map(_version, items)] == [*map(_version, expected)], "a page has the wrong objects")
            left = len(rest) - len(expected)
            self._rig.require(meta.get("continue") or not left, "a list ends early")
            self._rig.require(left or selectors or not meta.get("continue"), "a complete list has another page")
            self._rig.require(meta.get("remainingItemCount", 0) == (0 if selectors else left), "a count is wrong")
            if not meta.get("continue"):
                return
            query, seen = {"continue": meta["continue"]}, seen + len(items)
            await self._write()
            if not self._store.watches_stalled and random.random() < 0.15:
                await trio.sleep(_SETTLE_S)
                await self._compact()

    async def _compact(self) -> None:
        if self._store.machine.store.compact_revision < self._revision:
            await self._store.compact(self._revision)

    # ---- watches

    async def _start_watch(self, *, is_ahead: bool = False) -> None:
        """`is_ahead`: request the initial events of a revision that the cache has not reached."""
        random, now = self._random, self._revision
        version = str(now) if is_ahead else random.choice(["", "0", str(now), *[str(self._old_revision())] * 4])
        query = self._selectors() | {"resourceVersion": version, "timeoutSeconds": str(random.randint(1, 2))}
        if is_ahead or random.random() < 0.6:
            query["allowWatchBookmarks"] = "true"
            if is_ahead or random.random() < 0.3:
                query |= {"sendInitialEvents": "true", "resourceVersionMatch": "NotOlderThan"}
        if version in ("", "0") or "sendInitialEvents" in query:
            expected = _events(query, [(_version(obj), None, obj) for obj in self._state().values()])
            watch = _Watch(query, now, expected, may_expire=False)
        else:
            missed = [change for change in self._history if change[0] > int(version)]
            may_expire = len(missed) > _LOG_SIZE or int(version) < self._relisted
            watch = _Watch(query, int(version), _events(query, missed), may_expire)
        self._watches.append(watch)
        self._nursery.start_soon(self._follow, watch)

    async def _follow(self, watch: _Watch) -> None:
        """A watch sends the expected events, and bookmarks on request. It ends on time, or expires with a cause."""
        require, timeout_s, begun_s = self._rig.require, int(watch.query["timeoutSeconds"]), trio.current_time()
        query = urlencode({"watch": "true"} | {name: value for name, value in watch.query.items() if value})
        is_expired, awaits_end = False, "sendInitialEvents" in watch.query
        with trio.move_on_after(timeout_s + _SETTLE_S):
            async with self._client.stream("GET", f"{self._kind.path('default')}?{query}", connect_timeout_s=1) as body:
                async for piece in body:
                    await trio.sleep(INSTANT_S)  # the response to the write comes first
                    for event in map(orjson.loads, piece.splitlines()):
                        obj = event["object"]
                        if event["type"] == "ERROR":
                            is_expired = True
                            require(watch.may_expire and obj["code"] == 410, f"a watch fails: {obj['message']}")
                        elif event["type"] == "BOOKMARK":
                            awaits_end &= not obj["metadata"].get("annotations")
                            require(all(one[2] > _version(obj) for one in watch.expected), "a bookmark skips an event")
                            require(_version(obj) >= watch.position, "a bookmark goes back")
                            watch.bookmarks.append(_version(obj))
                        else:
                            found = event["type"], _name(obj), _version(obj)
                            require(watch.expected[:1] == [found], f"a watch sends {found}, not {watch.expected[:1]}")
                            del watch.expected[:1]
        self._watches.remove(watch)
        if not is_expired:
            require(abs(trio.current_time() - begun_s - timeout_s) < _SETTLE_S / 2, "a watch ignores its timeout")
            require(not awaits_end, "no bookmark ends the initial events")
            count = int(timeout_s / _BOOKMARK_S) + 1 + ("sendInitialEvents" in watch.query)
            expected = count if "allowWatchBookmarks" in watch.query else 0
            require(len(watch.bookmarks) == expected, f"a watch sends {len(watch.bookmarks)} bookmarks, not {expected}")

    # ---- faults of the store

    async def _lag(self) -> None:
        """The cache falls behind. Then its watch breaks, and the store may have compacted what it missed."""
        store, count = self._store, self._random.randint(1, 3 * _LOG_SIZE) if self._random.random() < 0.3 else 3
        store.watches_stalled, begun = True, len(self._history)
        store.read_delay_s = 0.05  # a later list must not share this read of the revision
        self._nursery.start_soon(self._request, "GET", self._kind.path("kube-public"), {})
        await trio.sleep(_SETTLE_S)
        store.read_delay_s = 0.0
        for _ in range(count):
            await self._write()
        await self._list(("current", "current", "exact"))
        await self._get(("",))
        if self._random.random() < 0.25:
            await self._compact()
        is_lost = store.machine.store.compact_revision > (self._history[begun - 1][0] if begun else 0)
        if is_lost:
            self._relisted = self._revision + 1
        for watch in self._watches:
            watch.may_expire |= is_lost or len(self._history) - begun >= _LOG_SIZE
        await self._start_watch(is_ahead=True)
        await trio.sleep(_SETTLE_S)
        store.watches_stalled = False
        store.drop_watches()
        await trio.sleep(0.25)

    async def _fail(self) -> None:
        """A refusal of the store is certain, and a lost response is not. The cache still serves."""
        path, body = self._kind.path("kube-public"), self._new("unknown", {"rig": "left"})
        self._store.unavailable = True
        await self._request("POST", path, {}, body, 503)
        await self._request("GET", path, {}, status=503)
        await self._request("GET", path, {"resourceVersion": 0})
        self._store.unavailable = False
        if self._kind is CONFIG_MAP:
            self._store.lose_next_response = True
            await self._request("POST", SECRET.path("kube-public"), {}, {"metadata": {"generateName": "lost-"}}, 504)


def _name(obj: Object | None) -> str:
    return str(obj["metadata"]["name"]) if obj else ""


def _selects(query: Mapping[str, str], obj: Object | None) -> bool:
    if obj is None or (query.get("labelSelector") == "rig=left" and obj["metadata"]["labels"]["rig"] != "left"):
        return False
    path, _, value = query.get("fieldSelector", "").partition("=")
    parent, _, name = path.partition(".")
    return not path or obj[parent][name] == value


def _events(
    query: Mapping[str, str], changes: list[tuple[int, Object | None, Object | None]]
) -> list[tuple[str, str, int]]:
    """Return type, name and revision of the events that a watch sends for some changes."""
    types = {(True, True): "MODIFIED", (False, True): "ADDED", (True, False): "DELETED"}
    typed = (
        (types.get((_selects(query, old), _selects(query, new))), _name(new or old), at) for at, old, new in changes
    )
    return [(type_, name, at) for type_, name, at in typed if type_]
