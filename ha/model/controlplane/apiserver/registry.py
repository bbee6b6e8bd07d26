"""Creates and updates objects of all kinds. Upstream: k8s.io/apiserver/pkg/registry/generic/registry.

Every write is one transaction that succeeds only if the object has not changed since it was read. If an update does not
require a certain resourceVersion, the registry applies it again to the newer state. The first attempt starts from the
cache, which saves a read. An error based on the cache alone is never returned; the registry first confirms it with the
store.

The registry never repeats a write of unknown outcome. The client gets the error, because only the client knows whether
a repetition is harmless.

A value that must be unique, such as a node port, is a *claim*: a key that exists as long as an object holds the value.
The transaction of the object creates and deletes it. It also updates the ResourceQuotas that count the object.

As upstream, the check whether a namespace is terminating is not atomic with the creation of an object in it.
"""

from __future__ import annotations

import uuid
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from typing import Literal, TypeAlias

import msgspec
import orjson

from ha.model.controlplane.apiserver.access.pods import account_of, add_credentials
from ha.model.controlplane.apiserver.admission import check_images, check_mirror_update, is_mirror
from ha.model.controlplane.apiserver.cache import WatchCache
from ha.model.controlplane.apiserver.limiting import LIMITED, apply_limits
from ha.model.controlplane.apiserver.ownership import Manager, restore_times, track_creation, track_update
from ha.model.controlplane.apiserver.pod_security import ENFORCE, check_pod_security
from ha.model.controlplane.apiserver.priority import SYSTEM_CLASSES, check_default_class, set_priority
from ha.model.controlplane.apiserver.quota import Quotas
from ha.model.controlplane.apiserver.store import Check, LeasePool, Store, Stored, Write
from ha.model.controlplane.apiserver.strategies.storage import set_default_class
from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.controlplane.apiserver.validation import check_metadata, check_metadata_update
from ha.model.kube import errors
from ha.model.kube.errors import ApiError, Cause
from ha.model.kube.kinds import (
    DEPLOYMENT,
    LEASE,
    LIMIT_RANGE,
    NAMESPACE,
    PASSIVE_OWNERSHIP,
    PERSISTENT_VOLUME_CLAIM,
    POD,
    PRIORITY_CLASS,
    RESOURCE_QUOTA,
    SERVICE_ACCOUNT,
    STORAGE_CLASS,
    Kind,
    Object,
)
from ha.model.kube.meta import annotations_of, has_passive_ownership, is_deleting, labels_of, object_key, timestamp
from ha.world import Random

Transform: TypeAlias = Callable[[Object], Object]
"""Returns the new object for the current one. Called again if the current one was outdated."""

Admit: TypeAlias = Callable[[Object | None, Object | None], None]
"""Receives the new and the old object of a valid write. Raises ApiError if the user may not make this change."""

Part: TypeAlias = Literal["main", "status", "all"]
"""What an update may change. ``all`` is for updates that the server itself defines, such as a binding."""

_NAME_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Upstream's alphabet for generated names, without vowels and characters that look alike."""
_NAME_SUFFIX_LENGTH = 5
_NAME_LENGTH_MAX = 63
_GENERATE_ATTEMPTS = 8
_ALLOCATE_ATTEMPTS = 16
_IMMUTABLE_METADATA = (
    "uid",
    "creationTimestamp",
    "deletionTimestamp",
    "deletionGracePeriodSeconds",
    "generation",
    "generateName",
)


class WriteResult(msgspec.Struct, frozen=True):
    """An object after a write. Revision 0: a dry run of a creation."""

    raw: bytes
    revision: int
    uid: str
    deleted: bool = False
    created: bool = False


class _UpdateRequest(msgspec.Struct, frozen=True):
    """An update as a client requests it. The fields are the arguments of `Registry.update`."""

    transform: Transform
    part: Part
    manager: Manager | None
    begins_tracking: bool
    admit: Admit | None


class _Update(msgspec.Struct, frozen=True):
    """The new stored form of an object and the transaction that writes it. Without writes, nothing changed."""

    raw: bytes
    uid: str
    writes: list[Write] = []
    checks: list[Check] = []
    deletes: bool = False

    def result(self, revision: int) -> WriteResult:
        return WriteResult(self.raw, revision, self.uid, deleted=self.deletes)


class Registry:
    """See `ha.model.controlplane.apiserver.deletion` for deletes."""

    def __init__(
        self,
        store: Store,
        cache: WatchCache,
        strategies: Mapping[Kind, Strategy],
        *,
        random: Random,
        wall_clock: Callable[[], float],
        secure: bool,
    ) -> None:
        """`secure`: mount a token in new Pods. It is useless without TLS, which in-cluster clients require."""
        self._secure = secure
        self.store = store
        self.strategies = strategies
        self.wall_clock = wall_clock
        self._cache = cache
        self.random = random
        self._leases = LeasePool(store)

    async def create(
        self,
        strategy: Strategy,
        namespace: str | None,
        obj: Object,
        *,
        manager: Manager | None = None,
        admit: Admit | None = None,
        dry_run: bool = False,
    ) -> WriteResult:
        """Store a new object, which must match its schema. May change `obj`. The manager, if any, owns its fields.

        Raises ApiError, for example if the object exists, is invalid or has no namespace.
        """
        self.accept(strategy, namespace, obj)
        meta = obj["metadata"]
        if meta.get("resourceVersion"):
            raise errors.bad_request("resourceVersion should not be set on objects to be created")
        if generate := not meta.get("name") and bool(meta.get("generateName")):
            meta["name"] = self._generate_name(meta["generateName"])
        namespace_labels = await self._check_namespace(strategy, namespace, meta.get("name", ""))
        meta.update(self.new_metadata())
        for field in ("deletionTimestamp", "deletionGracePeriodSeconds", "generation"):
            meta.pop(field, None)
        if strategy.generation:
            meta["generation"] = 1
        if strategy.kind == POD:
            await self._set_priority(obj)
        strategy.prepare_for_create(obj)
        strategy.default(obj)
        causes = check_metadata(obj, strategy.name_rule) + strategy.validate(obj) + check_images(obj)
        _require_valid(strategy, obj, causes)
        self._admit(strategy, obj, admit, namespace_labels.get(ENFORCE, ""))
        if manager is not None:
            obj = track_creation(obj, strategy.kind, manager, timestamp(self.wall_clock()))
        await self._add_credentials(strategy, obj)
        meta = obj["metadata"]
        for _ in range(_GENERATE_ATTEMPTS if generate else 1):
            result = await self._try_create(strategy, obj, dry_run=dry_run)
            if result is not None:
                return result
            if generate:
                meta["name"] = self._generate_name(meta["generateName"])
                strategy.default(obj)
        raise errors.already_exists(strategy.kind, meta["name"])

    def new_metadata(self) -> Object:
        """Return the fields that the server sets in every new object."""
        uid = str(uuid.UUID(int=self.random.getrandbits(128), version=4))
        return {"uid": uid, "creationTimestamp": timestamp(self.wall_clock())}

    def collector_writes(self, obj: Object) -> list[Write]:
        """Return the write that makes the garbage collector watch the passive kinds, if an object needs that."""
        namespace, name = PASSIVE_OWNERSHIP
        if not has_passive_ownership(obj) or self._cache.caches[LEASE].get(f"{namespace}/{name}") is not None:
            return []
        lease = {"metadata": {"name": name, **self.new_metadata()}, "spec": {}}
        if (obj["kind"], object_key(obj)) == (LEASE.kind, PASSIVE_OWNERSHIP):
            return []  # a transaction may write a key only once
        self.accept(self.strategies[LEASE], namespace, lease)
        return [Write(LEASE.key(namespace, name), self.strategies[LEASE].codec.encode(lease))]

    async def _add_credentials(self, strategy: Strategy, obj: Object) -> None:
        if self._secure and strategy.kind is POD and not is_mirror(obj):
            key = SERVICE_ACCOUNT.key(obj["metadata"]["namespace"], account_of(obj))
            stored, _ = await self.find(self.strategies[SERVICE_ACCOUNT], key)
            add_credentials(obj, orjson.loads(stored.value) if stored else None)

    async def _set_priority(self, pod: Object) -> None:
        """Set the priority of a new Pod from its PriorityClass. Raises ApiError (403)."""
        name = (pod.get("spec") or {}).get("priorityClassName")
        if not name:
            classes = self._decode_all(PRIORITY_CLASS)
        elif name in SYSTEM_CLASSES:
            classes = [SYSTEM_CLASSES[name]]
        else:
            stored, _ = await self.find(self.strategies[PRIORITY_CLASS], PRIORITY_CLASS.key(None, name))
            classes = [orjson.loads(stored.value)] if stored is not None else []
        set_priority(pod, classes)

    def _decode_all(self, kind: Kind, prefix: str = "") -> list[Object]:
        """Return the objects in the cache whose path begins with a prefix."""
        return [orjson.loads(entry.raw) for entry in self._cache.caches[kind].scan(prefix)]

    def _quotas(self, strategy: Strategy, namespace: str | None) -> Quotas:
        """Return the quotas of a namespace. As upstream, objects that expire are not counted."""
        cache = self._cache.caches[RESOURCE_QUOTA]
        is_counted = cache.size and strategy.kind.namespaced and not strategy.ttl_s
        entries = cache.scan(f"{namespace}/") if is_counted else ()
        stored = [Stored(RESOURCE_QUOTA.prefix + entry.path, entry.raw, entry.revision) for entry in entries]
        return Quotas(self.store, strategy.kind, stored, self.wall_clock())

    def _admit(self, strategy: Strategy, obj: Object, admit: Admit | None, security_level: str) -> None:
        """Apply Pod Security, LimitRanges and the default classes to a new object. Raises ApiError (403)."""
        if admit is not None:
            admit(obj, None)
        if strategy.kind == POD:
            check_pod_security(obj, security_level)
        if strategy.kind == PERSISTENT_VOLUME_CLAIM:
            set_default_class(obj, self._decode_all(STORAGE_CLASS))
        if strategy.kind == PRIORITY_CLASS:
            check_default_class(obj, self._decode_all(PRIORITY_CLASS))
        if strategy.kind not in LIMITED:
            return
        meta = obj["metadata"]
        if violations := apply_limits(strategy.kind, obj, self._decode_all(LIMIT_RANGE, f"{meta['namespace']}/")):
            text = violations[0] if len(violations) == 1 else f"[{', '.join(violations)}]"
            raise errors.forbidden(strategy.kind, meta["name"], text)

    async def _try_create(self, strategy: Strategy, obj: Object, *, dry_run: bool) -> WriteResult | None:
        """Return None if an object of that name exists."""
        meta = obj["metadata"]
        key = strategy.kind.key(meta.get("namespace"), meta["name"])
        quotas, attempts = self._quotas(strategy, meta.get("namespace")), 0
        while attempts < _ALLOCATE_ATTEMPTS:
            candidate = obj
            if strategy.allocate is not None:
                candidate = orjson.loads(orjson.dumps(obj))
                strategy.allocate(candidate)
            raw = strategy.codec.encode(candidate)
            quota_checks, quota_writes = await quotas.charge(candidate)
            if dry_run:
                exists = await self.store.get(key) is not None
                return None if exists else WriteResult(raw, 0, meta["uid"], created=True)
            claims = strategy.claims(candidate)
            checks = [Check(key, 0), *(Check(c, 0) for c in claims)]
            writes = [Write(key, raw, await self._lease(strategy)), *(Write(c, key.encode()) for c in claims)]
            commit = await self.store.commit(checks + quota_checks, writes + quota_writes + self.collector_writes(obj))
            if commit.succeeded:
                return WriteResult(raw, commit.revision, meta["uid"], created=True)
            if key in commit.current:
                return None
            if quotas.update(quota_checks, commit.current):  # another object was created or deleted
                continue
            attempts += 1
            taken = [c for c in strategy.claims(obj) if c in commit.current]  # chosen by the client
            if taken:
                raise errors.invalid(strategy.kind, meta["name"], [strategy.claim_error(c) for c in taken])
        raise errors.internal_error(f"failed to allocate a value for {strategy.kind.plural}: range is full")

    async def update(
        self,
        strategy: Strategy,
        namespace: str | None,
        name: str,
        transform: Transform,
        *,
        part: Part = "main",
        manager: Manager | None = None,
        begins_tracking: bool = False,
        admit: Admit | None = None,
        dry_run: bool = False,
    ) -> WriteResult:
        """Replace an object, or a part of it, by the result of `transform`.

        A resourceVersion in that result must be the current one. The manager becomes the owner of the changed fields,
        if the owners of the object are tracked or `begins_tracking` is set. Without a manager, the owners in the result
        are stored.
        """
        request = _UpdateRequest(transform, part, manager, begins_tracking, admit)
        key = strategy.kind.key(namespace, name)
        current, from_cache = (await self.store.get(key), False) if dry_run else await self.find(strategy, key)
        quotas = self._quotas(strategy, namespace)
        failed_allocations = 0
        while True:
            current, update = await self._plan_update(strategy, key, current, request, quotas, from_cache=from_cache)
            if dry_run or not update.writes:
                return update.result(current.revision)
            commit = await self.store.commit(update.checks, update.writes)
            if commit.succeeded:
                return update.result(commit.revision)
            newer = commit.current.get(key)
            quota_changed = quotas.update(update.checks, commit.current)
            if not quota_changed and newer is not None and newer.revision == current.revision:  # a claim is taken
                failed_allocations += 1
                if failed_allocations == _ALLOCATE_ATTEMPTS:
                    taken = [strategy.claim_error(c) for c in commit.current if c != key]
                    raise errors.invalid(strategy.kind, name, taken)
            current, from_cache = newer, False

    async def _plan_update(
        self,
        strategy: Strategy,
        key: str,
        current: Stored | None,
        request: _UpdateRequest,
        quotas: Quotas,
        *,
        from_cache: bool,
    ) -> tuple[Stored, _Update]:
        """Return the update and the state that it is based on.

        An update that writes nothing is never based on the cache.
        """
        if from_cache:
            assert current is not None, "an object in the cache"
            with suppress(ApiError):  # the error may be due to an outdated cache
                update = await self._apply(strategy, current, request, quotas)
                if update.writes:
                    return current, update
            current = await self.store.get(key)
        if current is None:
            raise errors.not_found(strategy.kind, key.rpartition("/")[2])
        return current, await self._apply(strategy, current, request, quotas)

    async def _apply(
        self,
        strategy: Strategy,
        current: Stored,
        request: _UpdateRequest,
        quotas: Quotas,
    ) -> _Update:
        codec = strategy.codec
        before = codec.normalize(current.value)
        old = codec.decode(before, current.revision)
        new = request.transform(codec.decode(before, current.revision))
        self._prepare_update(strategy, new, old, request.part)
        if request.admit is not None:
            request.admit(new, old)
        is_tracked = "managedFields" in old["metadata"] or "managedFields" in new["metadata"]
        if request.manager is not None and (is_tracked or request.begins_tracking):
            new = track_update(new, old, strategy.kind, request.manager, timestamp(self.wall_clock()))
        if "managedFields" in new["metadata"]:
            restore_times(new, old)
        raw, uid = codec.encode(new), old["metadata"]["uid"]
        old_claims, new_claims = strategy.claims(old), strategy.claims(new)
        checks = [Check(current.key, current.revision)]
        if _is_removable(strategy, new, old):
            writes = [Write(one, None) for one in (current.key, *old_claims, *strategy.deleted_with(old))]
            return _Update(raw, uid, writes, checks, deletes=True)
        if raw == before or orjson.loads(raw) == orjson.loads(before):
            return _Update(before, uid)
        added = [c for c in new_claims if c not in old_claims]
        writes = [Write(current.key, raw, await self._lease(strategy))]
        writes += [Write(c, current.key.encode()) for c in added]
        writes += [Write(c, None) for c in old_claims if c not in new_claims]
        checks += [Check(c, 0) for c in added]
        quota_checks, quota_writes = await quotas.charge(new, old)
        return _Update(raw, uid, writes + quota_writes + self.collector_writes(new), checks + quota_checks)

    def _prepare_update(self, strategy: Strategy, new: Object, old: Object, part: Part) -> None:
        """Check preconditions, restore what the client may not change, set defaults and validate."""
        _check_preconditions(strategy, new, old)
        _restore(new["metadata"], old["metadata"], _IMMUTABLE_METADATA)
        if part == "status":
            new.setdefault("status", {})
            _restore(new, old, sorted((new.keys() | old.keys()) - {"status", "metadata"}))
        elif part == "main":
            if strategy.has_status:
                _restore(new, old, ("status",))
            strategy.default(new)
            strategy.prepare_for_update(new, old)
            if strategy.allocate is not None:
                strategy.allocate(new)
        if strategy.generation and part != "status" and _desired_state(strategy, new) != _desired_state(strategy, old):
            new["metadata"]["generation"] = old["metadata"].get("generation", 0) + 1
        causes = check_metadata(new, strategy.name_rule) + check_metadata_update(new, old)
        causes += check_images(new) + check_mirror_update(new, old)
        if part == "main" or strategy.validates_status:
            causes += strategy.validate(new)
        if part == "main":
            causes += strategy.validate_update(new, old)
        _require_valid(strategy, new, causes)
        if strategy.kind == PRIORITY_CLASS:
            check_default_class(new, self._decode_all(PRIORITY_CLASS))
        assert new["metadata"]["name"] == old["metadata"]["name"], f"{strategy.kind.kind} renamed"

    def accept(self, strategy: Strategy, namespace: str | None, obj: Object) -> None:
        """Complete kind and namespace of the object in a request. Raises ApiError if it is of another namespace."""
        obj["kind"], obj["apiVersion"] = strategy.kind.kind, strategy.kind.api_version
        meta = obj.setdefault("metadata", {})
        if not strategy.kind.namespaced:
            meta.pop("namespace", None)
        elif meta.setdefault("namespace", namespace) != namespace:
            raise errors.bad_request(
                "the namespace of the provided object does not match the namespace sent on the request",
            )

    async def find(self, strategy: Strategy, key: str) -> tuple[Stored | None, bool]:
        """Return an object, and whether it comes from the cache and may be outdated."""
        if self._cache.synced and (cache := self._cache.caches.get(strategy.kind)):  # a custom kind may be gone
            entry = cache.get(key.removeprefix(strategy.kind.prefix))
            if entry is not None:
                return Stored(key, entry.raw, entry.revision), True
        return await self.store.get(key), False

    async def _check_namespace(self, strategy: Strategy, namespace: str | None, name: str) -> Mapping[str, str]:
        """Return the labels of the namespace. It must exist and not be terminating, as in NamespaceLifecycle."""
        if not strategy.kind.namespaced:
            return {}
        assert namespace is not None, "the route of a namespaced kind has a namespace"
        namespaces = self.strategies[NAMESPACE]
        stored, _ = await self.find(namespaces, NAMESPACE.key(None, namespace))
        if stored is None:
            raise errors.not_found(NAMESPACE, namespace)
        found = namespaces.codec.decode(stored.value, stored.revision)
        if is_deleting(found):
            cause = {
                "reason": "NamespaceTerminating",
                "message": f"namespace {namespace} is being terminated",
                "field": "metadata.namespace",
            }
            why = f"unable to create new content in namespace {namespace} because it is being terminated"
            raise errors.forbidden(strategy.kind, name, why, [cause])
        return labels_of(found)

    async def _lease(self, strategy: Strategy) -> int:
        return await self._leases.get(strategy.ttl_s) if strategy.ttl_s else 0

    def _generate_name(self, prefix: str) -> str:
        suffix = "".join(self.random.choice(_NAME_ALPHABET) for _ in range(_NAME_SUFFIX_LENGTH))
        return prefix[: _NAME_LENGTH_MAX - _NAME_SUFFIX_LENGTH] + suffix


def _check_preconditions(strategy: Strategy, new: Object, old: Object) -> None:
    """Require that the resourceVersion and the uid in the new object, if any, are the current ones."""
    meta, name = new["metadata"], old["metadata"]["name"]
    wanted, current = meta.get("resourceVersion") or "0", old["metadata"]["resourceVersion"]
    if not wanted.isdecimal():
        cause = Cause.invalid("metadata.resourceVersion", wanted, "must be an unsigned integer")
        raise errors.invalid(strategy.kind, name, [cause])
    if wanted == "0" and not strategy.allow_unconditional_update:
        cause = Cause.invalid_text("metadata.resourceVersion", "0x0", "must be specified for an update")
        raise errors.invalid(strategy.kind, name, [cause])
    if wanted not in {"0", current}:
        raise errors.conflict(strategy.kind, name)
    uid, existing = meta.get("uid"), old["metadata"]["uid"]
    if uid and uid != existing:
        why = f"Precondition failed: UID in precondition: {uid}, UID in object meta: {existing}"
        raise errors.conflict(strategy.kind, name, why)


def _require_valid(strategy: Strategy, obj: Object, causes: list[Cause]) -> None:
    if causes:
        raise errors.invalid(strategy.kind, obj["metadata"].get("name", ""), causes)


def _restore(new: Object, old: Object, fields: Iterable[str]) -> None:
    """Give fields the value that they have in the old object. Remove fields that it does not have."""
    for field in fields:
        if field in old:
            new[field] = old[field]
        else:
            new.pop(field, None)


def _desired_state(strategy: Strategy, obj: Object) -> Object:
    """Return the fields whose changes increment `metadata.generation`.

    These include the annotations of a Deployment, because its ReplicaSets inherit them.
    """
    others = {"metadata", "status"} if strategy.has_status else {"metadata"}
    state = {k: v for k, v in obj.items() if k not in others}
    return {**state, "metadata": annotations_of(obj)} if strategy.kind is DEPLOYMENT else state


def _is_removable(strategy: Strategy, new: Object, old: Object) -> bool:
    """Whether the object is being deleted, its grace period is over and nothing holds it any more."""
    meta = old["metadata"]
    if not meta.get("deletionTimestamp") or meta.get("deletionGracePeriodSeconds", 0) != 0:
        return False
    return not new["metadata"].get("finalizers") and not strategy.is_held(new)
