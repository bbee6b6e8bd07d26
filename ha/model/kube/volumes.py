"""PersistentVolumes and their claims: which volume a claim can have, and which nodes reach it. Pure.

The volume controller and the scheduler decide by the same rules. Upstream: k8s.io/component-helpers/storage/volume.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from ha.model.kube.kinds import PERSISTENT_VOLUME_CLAIM, Object
from ha.model.kube.meta import annotations_of, is_deleting, labels_of, object_key, uid_of
from ha.model.kube.node_affinity import matches_node
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.selectors import from_label_selector

PROVISIONER = "ha/node-directory"
"""Creates volumes as directories on nodes, for the StorageClass ``standard``."""
NO_PROVISIONER = "kubernetes.io/no-provisioner"
"""The provisioner of classes whose volumes are created by hand."""

DEFAULT_CLASS = "storageclass.kubernetes.io/is-default-class"
STANDARD_CLASS: Object = {
    "metadata": {"name": "standard", "annotations": {DEFAULT_CLASS: "true"}},
    "provisioner": PROVISIONER,
    "volumeBindingMode": "WaitForFirstConsumer",
}
SELECTED_NODE = "volume.kubernetes.io/selected-node"
"""The annotation of a claim with the node on which its volume must be."""
BIND_COMPLETED = "pv.kubernetes.io/bind-completed"
BOUND_BY_CONTROLLER = "pv.kubernetes.io/bound-by-controller"
PROVISIONED_BY = "pv.kubernetes.io/provisioned-by"

CLAIM_PROTECTION = "kubernetes.io/pvc-protection"
"""The finalizer of a claim. It holds the claim while a Pod uses it."""
VOLUME_PROTECTION = "kubernetes.io/pv-protection"
"""The finalizer of a volume. It holds the volume while it is bound."""
DATA_PROTECTION = "external-provisioner.volume.kubernetes.io/finalizer"
"""The finalizer of a volume. It holds the volume until its data is removed."""


def claim_names(pod: Object) -> list[str]:
    """Return the names of the claims that a Pod uses, each once."""
    volumes = [v for v in pod["spec"].get("volumes") or () if "persistentVolumeClaim" in v or "ephemeral" in v]
    return list(dict.fromkeys(claim_name(pod, volume) for volume in volumes))


def claim_name(pod: Object, volume: Object) -> str:
    """Return the name of the claim behind a volume of a Pod, or an empty string."""
    if "ephemeral" in volume:
        return f"{pod['metadata']['name']}-{volume['name']}"
    return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))


def ephemeral_claims(pod: Object) -> dict[str, Object]:
    """Return the templates of the claims that exist only for this Pod, by the name of the claim."""
    return {
        claim_name(pod, volume): volume["ephemeral"].get("volumeClaimTemplate", {})
        for volume in pod["spec"].get("volumes") or ()
        if "ephemeral" in volume
    }


def is_bound(claim: Object) -> bool:
    return bool(claim["spec"].get("volumeName")) and BIND_COMPLETED in annotations_of(claim)


def waits_for_pod(storage_class: Object | None) -> bool:
    """Whether the claims of a class get a volume only when a Pod uses them."""
    return storage_class is not None and storage_class.get("volumeBindingMode") == "WaitForFirstConsumer"


def claim_reference(claim: Object) -> Object:
    """Return the ``claimRef`` of a volume that belongs to a claim."""
    meta = claim["metadata"]
    return {
        "apiVersion": PERSISTENT_VOLUME_CLAIM.api_version,
        "kind": PERSISTENT_VOLUME_CLAIM.kind,
        "namespace": meta["namespace"],
        "name": meta["name"],
        "uid": meta["uid"],
    }


def belongs_to(volume: Object, claim: Object) -> bool:
    """Whether a volume is bound to a claim or reserved for it. A reservation by hand has no uid."""
    reference = volume["spec"].get("claimRef")
    if not reference or (reference.get("namespace"), reference.get("name")) != object_key(claim):
        return False
    return reference.get("uid") in (None, "", uid_of(claim))


def find_mismatch(volume: Object, claim: Object, *, any_class: bool = False) -> str | None:
    """Return why a volume does not satisfy a claim, in upstream's words, or None."""
    offered, wanted = volume["spec"], claim["spec"]
    if parse_quantity(offered["capacity"]["storage"]) < parse_quantity(wanted["resources"]["requests"]["storage"]):
        return "requested PV is too small"
    if not any_class and (offered.get("storageClassName") or "") != (wanted.get("storageClassName") or ""):
        return "storageClassName does not match"
    if offered["volumeMode"] != wanted["volumeMode"]:
        return "incompatible volumeMode"
    if not set(wanted["accessModes"]) <= set(offered["accessModes"]):
        return "incompatible accessMode"
    return None


def find_reserved(claim: Object, volumes: Iterable[Object]) -> Object | None:
    """Return the volume that is reserved for a claim. It may have another class."""
    reserved = (v for v in volumes if belongs_to(v, claim) and not is_deleting(v))
    return next((v for v in reserved if find_mismatch(v, claim, any_class=True) is None), None)


def find_smallest(claim: Object, volumes: Iterable[Object]) -> Object | None:
    """Return the smallest available volume that satisfies a claim."""
    selector = from_label_selector(claim["spec"].get("selector") or {})
    selected = [v for v in volumes if _is_available(v) and selector.matches(labels_of(v))]
    fitting = [v for v in selected if find_mismatch(v, claim) is None]
    return min(fitting, key=lambda v: (parse_quantity(v["spec"]["capacity"]["storage"]), object_key(v)), default=None)


def is_reachable(volume: Object, node: str, labels: Mapping[str, str]) -> bool:
    """Whether Pods on a node can use a volume."""
    return matches_node((volume["spec"].get("nodeAffinity") or {}).get("required"), node, labels)


def _is_available(volume: Object) -> bool:
    phase = (volume.get("status") or {}).get("phase")
    return phase == "Available" and not volume["spec"].get("claimRef") and not is_deleting(volume)
