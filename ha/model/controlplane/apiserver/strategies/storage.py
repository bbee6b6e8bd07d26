"""PersistentVolumes, PersistentVolumeClaims and StorageClasses."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial

from ha.model.controlplane.apiserver.strategy import Strategy
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, STORAGE_CLASS, Object
from ha.model.kube.meta import annotations_of, name_of
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.selectors import SelectorError, from_label_selector
from ha.model.kube.volumes import CLAIM_PROTECTION, DEFAULT_CLASS, VOLUME_PROTECTION

_ACCESS_MODES = ("ReadOnlyMany", "ReadWriteMany", "ReadWriteOnce", "ReadWriteOncePod")
_RECLAIM_POLICIES = ("Delete", "Recycle", "Retain")
_BINDING_MODES = ("Immediate", "WaitForFirstConsumer")
_VOLUME_MODES = ("Block", "Filesystem")
_NO_SOURCES = frozenset(
    {
        "accessModes",
        "capacity",
        "claimRef",
        "mountOptions",
        "nodeAffinity",
        "persistentVolumeReclaimPolicy",
        "storageClassName",
        "volumeAttributesClassName",
        "volumeMode",
    }
)
"""Members of a volume's spec that do not say where its data is."""


def persistent_volumes() -> Strategy:
    return Strategy(
        kind=PERSISTENT_VOLUME,
        prepare_for_create=partial(_prepare, VOLUME_PROTECTION),
        default=_default_volume,
        validate=lambda volume: [*_check_volume(volume["spec"])],
        validate_update=_validate_volume_update,
        returns_deleted=True,
    )


def persistent_volume_claims() -> Strategy:
    return Strategy(
        kind=PERSISTENT_VOLUME_CLAIM,
        prepare_for_create=partial(_prepare, CLAIM_PROTECTION),
        default=lambda claim: claim.setdefault("spec", {}).setdefault("volumeMode", "Filesystem"),
        validate=lambda claim: [*_check_claim(claim["spec"])],
        validate_update=_validate_claim_update,
        returns_deleted=True,
    )


def storage_classes() -> Strategy:
    return Strategy(
        kind=STORAGE_CLASS,
        default=_default_class,
        validate=_validate_class,
        validate_update=_validate_class_update,
        returns_deleted=True,
    )


def set_default_class(claim: Object, classes: Iterable[Object]) -> None:
    """Set the class of a new claim without one to the newest default class. Upstream: DefaultStorageClass."""
    if claim["spec"].get("storageClassName") is None:
        defaults = [c for c in classes if annotations_of(c).get(DEFAULT_CLASS) == "true"]
        if defaults:
            newest = max(sorted(defaults, key=name_of), key=lambda c: str(c["metadata"]["creationTimestamp"]))
            claim["spec"]["storageClassName"] = name_of(newest)


def _prepare(finalizer: str, obj: Object) -> None:
    """Reset the status. Add the finalizer that protects an object in use (upstream: StorageObjectInUseProtection)."""
    obj["status"] = {"phase": "Pending"}
    finalizers = obj["metadata"].setdefault("finalizers", [])
    if finalizer not in finalizers:
        finalizers.append(finalizer)


def _default_volume(volume: Object) -> None:
    spec = volume.setdefault("spec", {})
    spec.setdefault("persistentVolumeReclaimPolicy", "Retain")
    spec.setdefault("volumeMode", "Filesystem")


def _check_volume(spec: Object) -> Iterator[Cause]:
    yield from _check_modes(spec)
    if "storage" not in (spec.get("capacity") or {}):
        yield Cause.required("spec.capacity", "must specify the capacity 'storage'")
    else:
        yield from _check_storage("spec.capacity[storage]", spec["capacity"]["storage"])
    sources = spec.keys() - _NO_SOURCES
    if not sources:
        yield Cause.required("spec", "must specify a volume type")
    elif len(sources) > 1:
        yield Cause.forbidden("spec", "may not specify more than 1 volume type")
    if (policy := spec["persistentVolumeReclaimPolicy"]) not in _RECLAIM_POLICIES:
        yield Cause.unsupported("spec.persistentVolumeReclaimPolicy", policy, _RECLAIM_POLICIES)


def _check_claim(spec: Object) -> Iterator[Cause]:
    yield from _check_modes(spec)
    requests = (spec.get("resources") or {}).get("requests") or {}
    if "storage" in requests:
        yield from _check_storage("spec.resources[storage]", requests["storage"])
    else:
        yield Cause.required("spec.resources[storage]")
    try:
        from_label_selector(spec.get("selector") or {})
    except SelectorError as error:
        yield Cause.invalid("spec.selector", "", str(error))


def _check_modes(spec: Object) -> Iterator[Cause]:
    modes = spec.get("accessModes") or []
    if not modes:
        yield Cause.required("spec.accessModes", "at least 1 access mode is required")
    for mode in modes:
        if mode not in _ACCESS_MODES:
            yield Cause.unsupported("spec.accessModes", mode, _ACCESS_MODES)
    if spec["volumeMode"] not in _VOLUME_MODES:
        yield Cause.unsupported("spec.volumeMode", spec["volumeMode"], _VOLUME_MODES)


def _check_storage(field: str, size: object) -> Iterator[Cause]:
    if parse_quantity(size) <= 0:
        yield Cause.invalid(field, size, "must be greater than zero")


def _validate_volume_update(new: Object, old: Object) -> list[Cause]:
    before, after = ({k: v for k, v in obj["spec"].items() if k not in _NO_SOURCES} for obj in (old, new))
    text = "spec.persistentvolumesource is immutable after creation"
    return [] if before == after else [Cause.forbidden("spec.persistentvolumesource", text)]


def _validate_claim_update(new: Object, old: Object) -> list[Cause]:
    """Once created, only the volume may be set. Volumes cannot be resized."""
    sizes = [((claim["spec"].get("resources") or {}).get("requests") or {}).get("storage", "0") for claim in (new, old)]
    if parse_quantity(sizes[0]) != parse_quantity(sizes[1]):
        return [Cause.forbidden("spec.resources.requests.storage", "no storage class of this cluster supports resize")]
    before, after = (
        {k: v for k, v in obj["spec"].items() if k not in {"resources", "volumeAttributesClassName"}}
        for obj in (old, new)
    )
    if not before.get("volumeName"):
        after.pop("volumeName", None)
    if before == after:
        return []
    text = "spec is immutable after creation except resources.requests and volumeAttributesClassName for bound claims"
    return [Cause.forbidden("spec", text)]


def _default_class(storage_class: Object) -> None:
    storage_class.setdefault("reclaimPolicy", "Delete")
    storage_class.setdefault("volumeBindingMode", "Immediate")


def _validate_class(storage_class: Object) -> list[Cause]:
    causes = [] if storage_class.get("provisioner") else [Cause.required("provisioner")]
    for field, allowed in (("reclaimPolicy", _RECLAIM_POLICIES), ("volumeBindingMode", _BINDING_MODES)):
        if storage_class[field] not in allowed:
            causes.append(Cause.unsupported(field, storage_class[field], allowed))
    return causes


def _validate_class_update(new: Object, old: Object) -> list[Cause]:
    fields = {"parameters": "parameters", "provisioner": "provisioner", "reclaimPolicy": "reclaimPolicy"}
    return [
        Cause.forbidden(field, f"updates to {text} are forbidden.")
        for field, text in fields.items()
        if new.get(field) != old.get(field)
    ]
