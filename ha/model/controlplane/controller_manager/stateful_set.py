"""Gives each Pod of a StatefulSet an identity that lasts: a name with an ordinal. Upstream: pkg/controller/statefulset.

An identity never runs twice. Its name is unique in the API, and a Pod keeps the name until its kubelet confirms that it
stopped. So a Pod on a silent node is not replaced until the node is back or somebody deletes the Pod by force.

With the policy ``OrderedReady`` one Pod changes at a time. Pods are created from the lowest ordinal up, each when the
ones before are available, and deleted from the highest one down. ``Parallel`` does not wait. A rolling update replaces
Pods from the highest ordinal down to `partition`, each when the Pods above are available.
"""

from __future__ import annotations

from collections.abc import Mapping

from ha.model.controlplane.controller_manager.pod_owner import BURST, available_in_s, names_of
from ha.model.controlplane.controller_manager.replica_set import wanted_replicas
from ha.model.controlplane.controller_manager.revisions import HASH, RevisionedController
from ha.model.kube.conditions import condition_status
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import CONTROLLER_REVISION, PERSISTENT_VOLUME_CLAIM, POD, STATEFUL_SET, Object
from ha.model.kube.meta import is_deleting, is_terminal, labels_of, owner_reference, uid_of

_NAME_LABEL = "statefulset.kubernetes.io/pod-name"
_INDEX_LABEL = "apps.kubernetes.io/pod-index"


class StatefulSetController(RevisionedController):
    owner_kind = STATEFUL_SET
    kinds = (STATEFUL_SET, POD, CONTROLLER_REVISION, PERSISTENT_VOLUME_CLAIM)

    async def reconcile_owner(self, owner: Object, pods: list[Object]) -> float | None:
        if is_deleting(owner):
            return None
        uid = uid_of(owner)
        settled = not self._expectations.deleting(uid) and not self._expectations.missing(uid, names_of(pods))
        update = await self._update_revision(owner)
        revisions = {r["metadata"]["name"]: r for r in [*self._revisions_of(owner), update]}
        current = revisions.get((owner.get("status") or {}).get("currentRevision", ""), update)
        min_ready_s = float(owner["spec"].get("minReadySeconds") or 0)
        waits = {uid_of(p): available_in_s(p, min_ready_s, self._host.wall_clock()) for p in pods}
        available = {uid for uid, wait_s in waits.items() if wait_s == 0}
        status = next_status(owner, pods, available, current["metadata"]["name"], update["metadata"]["name"])
        owner = await self._write_status(owner, status)
        if settled:
            created, deleted = next_step(owner, pods, available, update["metadata"]["name"])
            await self._set_claim_owners(owner, pods)
            await self._delete_pods(owner, deleted)
            chosen = {ordinal: current if _keeps_current(owner, ordinal) else update for ordinal in created}
            created_pods = [self._ordinal_pod(owner, n, revision) for n, revision in chosen.items()]
            unscheduled = [p for p in pods if not p["spec"].get("nodeName") and not is_deleting(p)]
            await self._create_claims(owner, names_of([*created_pods, *unscheduled]))
            await self._create_pods(owner, created_pods)
            used = {labels_of(p).get(HASH, "") for p in pods} | {status["currentRevision"], status["updateRevision"]}
            await self._delete_history(owner, used)
        return min((wait_s for wait_s in waits.values() if wait_s), default=None)

    def _may_adopt(self, owner: Object, pod: Object) -> bool:
        return bool(_by_ordinal(owner, [pod]))

    async def _create_claims(self, owner: Object, pods: list[str]) -> None:
        """Create the missing volume claims of Pods. A new Pod gets the claims of the earlier one with its identity.

        A deleted claim may disappear only after the new Pod exists. So `pods` includes unscheduled ones.
        """
        claims, namespace = self._informers[PERSISTENT_VOLUME_CLAIM], owner["metadata"]["namespace"]
        labels = (owner["spec"].get("selector") or {}).get("matchLabels") or {}
        for pod in pods:
            for template in owner["spec"].get("volumeClaimTemplates") or []:
                meta = {
                    **template["metadata"],
                    "name": f"{template['metadata']['name']}-{pod}",
                    "namespace": namespace,
                    "labels": {**(template["metadata"].get("labels") or {}), **labels},
                }
                if claims.get(namespace, meta["name"]) is not None:
                    continue
                try:
                    await self._client.create(PERSISTENT_VOLUME_CLAIM, {"metadata": meta, "spec": template.get("spec")})
                except ApiError as error:
                    if error.reason != "AlreadyExists":
                        text = f"Error creating claim {meta['name']}: {error}"
                        self._events.record(STATEFUL_SET, owner, "FailedCreate", text, type="Warning")
                        raise

    async def _set_claim_owners(self, owner: Object, pods: list[Object]) -> None:
        """Apply the retention policy of the claims: the garbage collector deletes a claim with its owner."""
        policy = owner["spec"].get("persistentVolumeClaimRetentionPolicy") or {}
        for ordinal, pod in _by_ordinal(owner, pods).items():
            references = []
            if policy.get("whenScaled") == "Delete" and ordinal not in _ordinals(owner):
                references = [owner_reference(pod, POD)]
            elif policy.get("whenDeleted") == "Delete":
                references = [owner_reference(owner, STATEFUL_SET)]
            for template in owner["spec"].get("volumeClaimTemplates") or []:
                name = f"{template['metadata']['name']}-{pod['metadata']['name']}"
                claim = self._informers[PERSISTENT_VOLUME_CLAIM].get(owner["metadata"]["namespace"], name)
                if claim is None:
                    continue
                shown = claim["metadata"].get("ownerReferences") or []
                wanted = [o for o in shown if o.get("kind") not in (POD.kind, STATEFUL_SET.kind)] + references
                if shown != wanted:
                    await self._patch_metadata(PERSISTENT_VOLUME_CLAIM, claim, {"ownerReferences": wanted or None})

    def _ordinal_pod(self, owner: Object, ordinal: int, revision: Object) -> Object:
        """Return the Pod with an ordinal, made from the template of a revision."""
        spec, name = owner["spec"], f"{owner['metadata']['name']}-{ordinal}"
        pod = self._new_pod(owner, revision["data"]["spec"]["template"], name)
        labels = {_NAME_LABEL: name, _INDEX_LABEL: str(ordinal), HASH: revision["metadata"]["name"]}
        pod["metadata"]["labels"] = {**(pod["metadata"].get("labels") or {}), **labels}
        claims = [c["metadata"]["name"] for c in spec.get("volumeClaimTemplates") or []]
        volumes = [v for v in pod["spec"].get("volumes") or [] if v.get("name") not in claims]
        volumes += [{"name": c, "persistentVolumeClaim": {"claimName": f"{c}-{name}"}} for c in claims]
        identity = {"hostname": name, "subdomain": spec.get("serviceName"), "volumes": volumes}
        pod["spec"] |= {field: value for field, value in identity.items() if value}
        return pod


def next_step(owner: Object, pods: list[Object], available: set[str], update: str) -> tuple[list[int], list[Object]]:
    """Return the ordinals of the Pods to create, and the Pods to delete. `update`: the name of the newest revision."""
    by_ordinal = _by_ordinal(owner, pods)
    wanted = _ordinals(owner)
    one_by_one = owner["spec"].get("podManagementPolicy") != "Parallel"
    created: list[int] = []
    deleted: list[Object] = []
    for ordinal in wanted:
        pod = by_ordinal.get(ordinal)
        if pod is None:
            created.append(ordinal)
        elif is_terminal(pod) and not is_deleting(pod):
            deleted.append(pod)  # its successor needs the name
        if len(created) == BURST or (one_by_one and not _is_available(pod, available)):
            return created, deleted
    for ordinal in sorted((n for n in by_ordinal if n not in wanted), reverse=True):
        if not is_deleting(by_ordinal[ordinal]):
            deleted.append(by_ordinal[ordinal])
        if one_by_one:
            return created, deleted
    if created or deleted:
        return created, deleted
    return [], _next_replaced(owner, by_ordinal, available, update)


def _next_replaced(owner: Object, by_ordinal: Mapping[int, Object], available: set[str], update: str) -> list[Object]:
    """Return the Pod that a rolling update deletes next."""
    strategy = owner["spec"].get("updateStrategy") or {}
    if strategy.get("type") == "OnDelete":
        return []
    partition = (strategy.get("rollingUpdate") or {}).get("partition") or 0
    for ordinal in reversed(_ordinals(owner)[partition:]):
        pod = by_ordinal[ordinal]
        if labels_of(pod).get(HASH) != update and not is_deleting(pod):
            return [pod]
        if not _is_available(pod, available):
            return []
    return []


def next_status(owner: Object, pods: list[Object], available: set[str], current: str, update: str) -> Object:
    """Return the status. An update is complete when all Pods have the newest revision and are ready."""
    existing = [p for p in pods if not is_terminal(p)]
    active = [p for p in existing if not is_deleting(p)]
    updated = sum(labels_of(p).get(HASH) == update for p in active)
    ready = sum(condition_status(p, "Ready") == "True" for p in existing)
    if updated == ready == len(existing) == wanted_replicas(owner):
        current = update
    return {
        "replicas": len(existing),
        "readyReplicas": ready,
        "availableReplicas": sum(uid_of(p) in available for p in existing),
        "currentReplicas": sum(labels_of(p).get(HASH) == current for p in active),
        "updatedReplicas": updated,
        "currentRevision": current,
        "updateRevision": update,
        "observedGeneration": owner["metadata"].get("generation", 0),
    }


def _keeps_current(owner: Object, ordinal: int) -> bool:
    """Whether a new Pod gets the template from before the update: below the partition."""
    strategy = owner["spec"].get("updateStrategy") or {}
    partition = (strategy.get("rollingUpdate") or {}).get("partition") or 0
    return strategy.get("type") != "OnDelete" and ordinal in _ordinals(owner)[:partition]


def _ordinals(owner: Object) -> range:
    start = (owner["spec"].get("ordinals") or {}).get("start", 0)
    return range(start, start + wanted_replicas(owner))


def _by_ordinal(owner: Object, pods: list[Object]) -> dict[int, Object]:
    prefix = f"{owner['metadata']['name']}-"
    named = [(p["metadata"]["name"].partition(prefix), p) for p in pods]
    return {int(suffix): pod for (before, _, suffix), pod in named if not before and suffix.isdecimal()}


def _is_available(pod: Object | None, available: set[str]) -> bool:
    return pod is not None and uid_of(pod) in available and not is_deleting(pod)
