"""What the controllers of workloads share: they find, adopt, release, create and delete the Pods of their objects.

An owner adopts Pods that match its selector and have no controller, and releases those that no longer match. The
controller chooses the names of Pods, so it recognizes a Pod whose creation had an unknown outcome.

Upstream: pkg/controller (PodControl, PodControllerRefManager, Expectations).
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Sequence
from typing import ClassVar

import trio

from ha.http import HttpError
from ha.model.controlplane.manager import Context, Controller, Key
from ha.model.kube.conditions import condition
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import POD, Kind, Object
from ha.model.kube.meta import (
    controller_of,
    is_deleting,
    is_terminal,
    labels_of,
    object_key,
    owner_reference,
    parse_time,
    uid_of,
)
from ha.model.kube.selectors import Selector, selector_of

BURST = 500
"""How many Pods a controller creates or deletes for one owner at a time."""
_BATCH_MAX = 4
"""More concurrent requests only delay those of other clients. Upstream limits their rate instead."""
_NAME_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"
"""Upstream's alphabet. Without vowels, random names contain no words."""
_EXPECTATION_TIMEOUT_S = 30.0


class Expectations:
    """Pods that the controller created or deleted and the informer does not show yet.

    The informer lags behind the controller's own writes. Without expectations the controller would create a Pod twice,
    or delete two Pods for one that is too many. An expectation ends when the informer shows the write, when the write
    certainly failed, or after `_EXPECTATION_TIMEOUT_S`.
    """

    def __init__(self) -> None:
        self._creations: dict[str, dict[str, float]] = {}  # by uid of the owner: names and times
        self._deletions: dict[str, dict[str, float]] = {}  # by uid of the owner: uids and times

    def expect_creation(self, owner: str, name: str) -> None:
        self._creations.setdefault(owner, {})[name] = trio.current_time()

    def expect_deletion(self, owner: str, uid: str) -> None:
        self._deletions.setdefault(owner, {})[uid] = trio.current_time()

    def end_creation(self, owner: str, name: str) -> None:
        self._creations.get(owner, {}).pop(name, None)

    def end_deletion(self, owner: str, uid: str) -> None:
        self._deletions.get(owner, {}).pop(uid, None)

    def forget(self, owner: str) -> None:
        self._creations.pop(owner, None)
        self._deletions.pop(owner, None)

    def missing(self, owner: str, shown: Iterable[str]) -> int:
        """Return how many created Pods are not among the names shown."""
        return len(self._pending(self._creations, owner).keys() - set(shown))

    def deleting(self, owner: str) -> set[str]:
        """Return the uids of deleted Pods."""
        return set(self._pending(self._deletions, owner))

    def expires_in_s(self, owner: str) -> float | None:
        """Return the seconds until the next expectation expires. None: there are no expectations."""
        times = [*self._pending(self._creations, owner).values(), *self._pending(self._deletions, owner).values()]
        return min(times) + _EXPECTATION_TIMEOUT_S - trio.current_time() + 0.001 if times else None

    def _pending(self, expected: dict[str, dict[str, float]], owner: str) -> dict[str, float]:
        pending = expected.get(owner, {})
        now = trio.current_time()
        for name in [n for n, at in pending.items() if now - at >= _EXPECTATION_TIMEOUT_S]:
            del pending[name]
        return pending


class PodOwnerController(Controller):
    """A controller whose objects own Pods."""

    owner_kind: ClassVar[Kind]
    workers = 5

    def __init__(self, context: Context) -> None:
        super().__init__(context)
        self._expectations = Expectations()
        self._pods: dict[str, dict[Key, Object]] = {}  # the informer's Pods by `_owner_id`

    def keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:
        """Return the owner, or the owners that a Pod has or had or may get."""
        obj = new if new is not None else old
        assert obj is not None, "a change has an old or a new side"
        if kind is self.owner_kind:
            if new is None:
                self._expectations.forget(uid_of(obj))
            return [object_key(obj)]
        if kind is not POD:
            return self.other_keys(kind, old, new)
        if not self._may_own(old) and not self._may_own(new):
            return ()
        self._index(old, new)
        return [key for pod in (old, new) if pod is not None for key in self._owners_of(pod)]

    def other_keys(self, kind: Kind, old: Object | None, new: Object | None) -> Iterable[Key]:  # noqa: ARG002
        """Return the owners that a change of another kind concerns."""
        raise AssertionError(f"no keys for {kind.kind}")

    async def reconcile(self, key: Key) -> float | None:
        owner = self._informers[self.owner_kind].get(*key)
        if owner is None:
            return await self.reconcile_gone(key)
        if not is_deleting(owner):
            await self._claim_pods(owner)
        again_s = await self.reconcile_owner(owner, self._pods_of(owner))
        waits = [s for s in (again_s, self._expectations.expires_in_s(uid_of(owner))) if s is not None]
        return min(waits, default=None)

    async def reconcile_gone(self, key: Key) -> float | None:  # noqa: ARG002
        """Clean up after an owner that does not exist."""
        return None

    @abstractmethod
    async def reconcile_owner(self, owner: Object, pods: list[Object]) -> float | None:
        """Bring an owner to its desired state. `pods`: those that it owns, by name, finished and deleted ones too.

        Compare `pods` with the expectations before the first await: the informer may end an expectation at any time.
        """

    def _may_own(self, pod: Object | None) -> bool:
        """Whether a Pod has no controller, or one of this kind."""
        return pod is not None and (controller_of(pod) or {}).get("kind") in (None, self.owner_kind.kind)

    def _index(self, old: Object | None, new: Object | None) -> None:
        """Record a change of a Pod and end the expectations that it fulfils."""
        if old is not None and (pods := self._pods.get(_owner_id(old))) is not None:
            pods.pop(object_key(old), None)
            if not pods:
                del self._pods[_owner_id(old)]
        if new is not None and self._may_own(new):
            self._pods.setdefault(_owner_id(new), {})[object_key(new)] = new
        pod = new if new is not None else old
        controller = controller_of(pod) if pod is not None else None
        if pod is not None and controller is not None:
            self._expectations.end_creation(controller["uid"], pod["metadata"]["name"])
            if new is None or is_deleting(pod):
                self._expectations.end_deletion(controller["uid"], uid_of(pod))

    def _owners_of(self, pod: Object) -> list[Key]:
        """Return the owner of a Pod, or the objects that may adopt it."""
        namespace, controller = pod["metadata"]["namespace"], controller_of(pod)
        if controller is not None:
            return [(namespace, controller["name"])] if controller.get("kind") == self.owner_kind.kind else []
        if not labels_of(pod):
            return []
        return [
            object_key(owner)
            for owner in self._informers[self.owner_kind].list()
            if owner["metadata"]["namespace"] == namespace and _selects(selector_of(owner), pod)
        ]

    def _pods_of(self, owner: Object) -> list[Object]:
        pods = self._pods.get(uid_of(owner), {})
        return [pods[key] for key in sorted(pods)]

    async def _claim_pods(self, owner: Object) -> None:
        """Adopt and release Pods. The informer then shows them, which enqueues the owner again."""
        selector = selector_of(owner)
        orphans = self._pods.get(_orphans_of(owner["metadata"]["namespace"]), {})
        for pod in [*(pod for _, pod in sorted(orphans.items())), *self._pods_of(owner)]:
            references = pod["metadata"].get("ownerReferences") or []
            if controller_of(pod) is None:
                if not (is_active(pod) and _selects(selector, pod) and self._may_adopt(owner, pod)):
                    continue
                references = [*references, owner_reference(owner, self.owner_kind)]
            elif not selector.matches(labels_of(pod)) and not is_deleting(pod):
                references = [o for o in references if o.get("uid") != uid_of(owner)]
            else:
                continue
            await self._patch_pod(pod, {"ownerReferences": references or None})

    async def _patch_pod(self, pod: Object, metadata: Object) -> None:
        """Change the metadata of a Pod, if it has not changed meanwhile."""
        meta = pod["metadata"]
        preconditions = {"resourceVersion": meta["resourceVersion"], "uid": meta["uid"]}
        await self._client.patch(POD, meta["name"], meta["namespace"], {"metadata": {**preconditions, **metadata}})

    def _may_adopt(self, owner: Object, pod: Object) -> bool:  # noqa: ARG002
        """Whether the owner may adopt a Pod that it selects."""
        return True

    def _new_pod(self, owner: Object, template: Object, name: str = "") -> Object:
        """Return a Pod made from a template. Without a name it gets a random one."""
        meta = owner["metadata"]
        if not name:
            name = f"{meta['name'][:57]}-{''.join(self._host.random.choices(_NAME_ALPHABET, k=5))}"
        template_meta = template.get("metadata") or {}
        metadata = {
            "labels": dict(template_meta.get("labels") or {}),
            "annotations": dict(template_meta.get("annotations") or {}),
            "finalizers": list(template_meta.get("finalizers") or []),
            "name": name,
            "namespace": meta["namespace"],
            "generateName": f"{meta['name']}-",
            "ownerReferences": [owner_reference(owner, self.owner_kind)],
        }
        metadata = {field: value for field, value in metadata.items() if value}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": dict(template.get("spec") or {})}

    async def _create_pods(self, owner: Object, pods: Sequence[Object]) -> None:
        """Create Pods in batches that double, so that a permanent error costs one request and not hundreds."""
        done, batch, failures = 0, 1, list[Exception]()
        while done < len(pods) and not failures:
            async with trio.open_nursery() as nursery:
                for pod in pods[done : done + batch]:
                    nursery.start_soon(self._create_pod, owner, pod, failures)
            done += batch
            batch = min(2 * batch, _BATCH_MAX)
        if failures:
            raise failures[0]

    async def _create_pod(self, owner: Object, pod: Object, failures: list[Exception]) -> None:
        uid, name = uid_of(owner), pod["metadata"]["name"]
        self._expectations.expect_creation(uid, name)
        try:
            await self._client.create(POD, pod)
        except (ApiError, HttpError) as error:
            if error.definite:
                self._expectations.end_creation(uid, name)
            why = error.message if isinstance(error, ApiError) else error
            self._events.record(self.owner_kind, owner, "FailedCreate", f"Error creating: {why}", type="Warning")
            failures.append(error)
        else:
            self._events.record(self.owner_kind, owner, "SuccessfulCreate", f"Created pod: {name}")

    async def _delete_pods(self, owner: Object, pods: Iterable[Object]) -> None:
        for pod in pods:
            namespace, name = object_key(pod)
            self._expectations.expect_deletion(uid_of(owner), uid_of(pod))
            try:
                await self._client.delete(POD, name, namespace, uid=uid_of(pod))
            except (ApiError, HttpError) as error:
                if error.definite:
                    self._expectations.end_deletion(uid_of(owner), uid_of(pod))
                if not (isinstance(error, ApiError) and error.status in (404, 409)):
                    raise
            else:
                self._events.record(self.owner_kind, owner, "SuccessfulDelete", f"Deleted pod: {name}")

    async def _write_status(self, owner: Object, status: Object) -> Object:
        """Write the fields of a status that changed. None removes a field. Return the present object."""
        shown = owner.get("status") or {}
        if all((shown.get(field) or None) == (value or None) for field, value in status.items()):
            return owner
        merged = {field: value for field, value in {**shown, **status}.items() if value is not None}
        return await self._client.update(self.owner_kind, {**owner, "status": merged}, subresource="status")


def _owner_id(pod: Object) -> str:
    """Return the uid of the controller of a Pod. Pods without one are together by namespace."""
    controller = controller_of(pod)
    return str(controller["uid"]) if controller is not None else _orphans_of(pod["metadata"]["namespace"])


def _orphans_of(namespace: str) -> str:
    return f"/{namespace}"


def names_of(pods: Iterable[Object]) -> list[str]:
    return [pod["metadata"]["name"] for pod in pods]


def is_active(pod: Object) -> bool:
    """Whether a Pod has neither finished nor been deleted."""
    return not is_terminal(pod) and not is_deleting(pod)


def available_in_s(pod: Object, min_ready_s: float, wall_s: float) -> float | None:
    """Return the seconds until a ready Pod has been ready for `min_ready_s`, at least 0. None: it is not ready."""
    ready = condition(pod, "Ready")
    if ready is None or ready.get("status") != "True":
        return None
    since = ready.get("lastTransitionTime")
    if min_ready_s <= 0 or not since:
        return 0.0
    return max(0.0, parse_time(since) + min_ready_s - wall_s)


def _selects(selector: Selector, pod: Object) -> bool:
    return bool(selector) and selector.matches(labels_of(pod))
