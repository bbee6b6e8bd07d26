import pytest
import trio
import trio.testing

from ha.model.controlplane.apiserver.cache import ResourceCache, WatchCache
from ha.model.controlplane.apiserver.codec import codec_of
from ha.model.controlplane.apiserver.store import Store, Stored
from ha.model.controlplane.apiserver.strategies.pod import pods
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.etcd.api import KeyValue, PutRequest, WatchBatch, WatchEvent
from ha.model.etcd.commands import encode
from ha.model.kube.kinds import CONFIG_MAP, ENDPOINTS, POD, SERVICE
from ha.selftest.rigs.store import FakeEtcd


def stored(name: str, revision: int, **data: str) -> Stored:
    obj = {"metadata": {"name": name, "namespace": "default", "uid": name}, "data": data}
    return Stored(CONFIG_MAP.key("default", name), codec_of(CONFIG_MAP).encode(obj), revision)


def put(cache: ResourceCache, name: str, revision: int) -> None:
    cache.put(cache.decode(stored(name, revision)))


def event(name: str, revision: int, *, delete: bool = False) -> WatchEvent:
    s = stored(name, revision)
    kv = KeyValue(s.key.encode(), b"" if delete else s.value, mod_revision=revision)
    return WatchEvent("DELETE" if delete else "PUT", kv)


def resource_cache(log_size: int = 4) -> ResourceCache:
    return ResourceCache(Strategy(kind=CONFIG_MAP), log_size=log_size)


def watch_cache(etcd: FakeEtcd | None = None, logged: list[str] | None = None) -> WatchCache:
    strategies = {kind: Strategy(kind=kind) for kind in (CONFIG_MAP, SERVICE, ENDPOINTS)}
    messages: list[str] = [] if logged is None else logged
    return WatchCache(
        Store(etcd or FakeEtcd()), strategies, log_size=4, log=lambda message, **_fields: messages.append(message)
    )


async def test_objects_are_sorted_by_path() -> None:
    cache = resource_cache()
    for revision, name in enumerate("cab", start=1):
        put(cache, name, revision)
    cache.delete("default/a", 4)
    assert [e.path for e in cache.scan("default/")] == ["default/b", "default/c"]
    assert [e.path for e in cache.scan("other/")] == []
    assert cache.size == 2


async def test_a_cursor_reads_every_later_change_once() -> None:
    cache = resource_cache(log_size=100)
    for revision in (2, 4, 6):
        put(cache, "a", revision)
    cursor = cache.cursor_after(4)
    assert cursor is not None
    changes = cache.changes_from(cursor)
    assert changes is not None
    assert [c.revision for c in changes] == [6]
    assert cache.changes_from(cursor + 1) == []


async def test_a_cursor_before_the_log_is_too_old() -> None:
    cache = resource_cache(log_size=2)
    cursor = cache.cursor_after(0)
    assert cursor == 0
    for revision in range(1, 6):
        put(cache, "a", revision)
    assert cache.changes_from(cursor) is None
    assert cache.oldest_revision == 2
    assert cache.cursor_after(1) is None
    at_oldest = cache.cursor_after(2)
    assert at_oldest is not None
    assert [c.revision for c in cache.changes_from(at_oldest) or []] == [3, 4, 5]


async def test_a_change_wakes_only_the_watches_of_its_node() -> None:
    cache = ResourceCache(pods(eviction_toleration_s=300), log_size=100)
    woken: list[str] = []

    async def wait(node: str) -> None:
        await cache.wait_change(node)
        woken.append(node)

    async with trio.open_nursery() as nursery:
        nursery.start_soon(wait, "a")
        nursery.start_soon(wait, "b")
        await trio.testing.wait_all_tasks_blocked()
        pod = {"metadata": {"name": "p", "namespace": "default", "uid": "p"}, "spec": {"nodeName": "b"}}
        cache.put(cache.decode(Stored(POD.key("default", "p"), codec_of(POD).encode(pod), 1)))
        await trio.testing.wait_all_tasks_blocked()
        assert woken == ["b"]
        nursery.cancel_scope.cancel()


async def test_replacing_everything_invalidates_all_cursors() -> None:
    cache = resource_cache()
    put(cache, "a", 1)
    end = cache.end
    cache.replace([cache.decode(stored("b", 7))], 9)
    assert cache.changes_from(end) is None
    assert cache.cursor_after(8) is None
    assert cache.cursor_after(9) is not None
    assert [e.path for e in cache.scan()] == ["default/b"]


async def test_repeated_events_are_skipped() -> None:
    cache = watch_cache()
    cache.apply(WatchBatch(5, [event("a", 4), event("b", 5)]))
    cache.apply(WatchBatch(6, [event("b", 5), event("a", 6, delete=True)]))
    changes = cache.caches[CONFIG_MAP].changes_from(0)
    assert changes is not None
    assert [(c.type, c.revision) for c in changes] == [("ADDED", 4), ("ADDED", 5), ("DELETED", 6)]
    assert cache.revision == 6


async def test_all_events_of_a_transaction_are_applied() -> None:
    cache = watch_cache()
    cache.apply(WatchBatch(5, [event("a", 5), event("b", 5)]))
    assert cache.caches[CONFIG_MAP].size == 2


async def test_changes_of_keys_that_are_not_objects_advance_the_revision() -> None:
    cache = watch_cache()
    kv = KeyValue(b"compact_rev_key", b"1", mod_revision=9)
    cache.apply(WatchBatch(9, [WatchEvent("PUT", kv)]))
    assert cache.revision == 9
    await cache.wait_revision(9)


async def test_an_invalid_object_is_skipped_and_logged() -> None:
    logged: list[str] = []
    cache = watch_cache(logged=logged)
    kv = KeyValue(b"/registry/configmaps/default/x", b"not json", mod_revision=2)
    cache.apply(WatchBatch(2, [WatchEvent("PUT", kv)]))
    assert (cache.revision, cache.caches[CONFIG_MAP].size, len(logged)) == (2, 0, 1)


@pytest.mark.parametrize(
    ("key", "kind"),
    [
        ("/registry/services/specs/default/a", SERVICE),
        ("/registry/services/endpoints/default/a", ENDPOINTS),
        ("/registry/configmaps/default/a", CONFIG_MAP),
        ("/registry/other/default/a", None),
        ("/registry/health", None),
        ("compact_rev_key", None),
    ],
)
async def test_the_prefix_of_a_key_determines_its_kind(key: str, kind: object) -> None:
    caches = watch_cache()._caches_of(key)
    assert [cache.strategy.kind for cache in caches] == ([kind] if kind else [])


async def test_everything_is_read_in_pages_of_one_revision() -> None:
    etcd = FakeEtcd()
    for i in range(1203):
        s = stored(f"c-{i:04}", 0)
        etcd.machine.apply(0, encode(PutRequest(s.key.encode(), s.value)))
    cache = watch_cache(etcd)
    await cache._read_all()
    assert cache.caches[CONFIG_MAP].size == 1203
    assert cache.revision == etcd.machine.store.revision


async def test_the_log_keeps_fewer_changes_of_large_objects() -> None:
    cache = resource_cache(log_size=1000)
    for revision in range(1, 51):
        cache.put(cache.decode(stored("a", revision, text="x" * (1 << 20))))
    assert cache.cursor_after(17) is None
    assert [change.revision for change in cache.changes_from(cache.cursor_after(35))] == list(range(36, 51))
