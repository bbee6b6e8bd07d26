"""Admission of internal images: programs of the cluster itself run only as static pods.

A kubelet starts a local program for every image below ``ha/``. One of them, ``ha/etcd-binary``, executes the file that
its configuration names, outside of a container.

`check_images` validates the result of every write: creation, update, status update and binding. It allows internal
images in mirror pods, which show static pods in the API and which no kubelet runs. `check_mirror_update` ensures that a
mirror pod never becomes an ordinary pod, nor the reverse, as upstream.
"""

from __future__ import annotations

from ha.model.kube.errors import Cause
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import annotations_of

_MIRROR = "kubernetes.io/config.mirror"
_INTERNAL = "ha/"
_TEMPLATES = ("spec.template.spec", "template.spec", "spec.jobTemplate.spec.template.spec")
"""Where objects have the template of a Pod."""
_PUBLIC = frozenset({"ha/kube-proxy", "ha/pause", "ha/serve-hostname"})
"""A kubelet runs kube-proxy only in kube-system, and ignores the configuration in its Pod."""


def check_images(obj: Object) -> list[Cause]:
    """Return a cause for every internal image that a Pod or a pod template may not use."""
    if obj["kind"] == POD.kind:
        return [] if is_mirror(obj) else _check_pod_spec(obj.get("spec") or {}, "spec")
    for path in _TEMPLATES:
        template: Object | None = obj
        for field in path.split("."):
            template = (template or {}).get(field)
        if template:
            return _check_pod_spec(template, path)
    return []


def check_mirror_update(new: Object, old: Object) -> list[Cause]:
    """Forbid an update that adds, removes or changes the annotation of mirror pods."""
    before, after = annotations_of(old), annotations_of(new)
    unchanged = (_MIRROR in before) == (_MIRROR in after) and before.get(_MIRROR) == after.get(_MIRROR)
    if new["kind"] != POD.kind or unchanged:
        return []
    field = f"metadata.annotations[{_MIRROR}]"
    if _MIRROR in before:
        return [Cause.forbidden(field, "may not remove or update mirror pod annotation")]
    return [Cause.forbidden(field, "may not add mirror pod annotation")]


def is_mirror(pod: Object) -> bool:
    return bool(annotations_of(pod).get(_MIRROR)) and bool((pod.get("spec") or {}).get("nodeName"))


def _check_pod_spec(spec: Object, path: str) -> list[Cause]:
    return [
        Cause.forbidden(f"{path}.{field}[{i}].image", f"{container['image']} runs only in static pods of the cluster")
        for field in ("initContainers", "containers", "ephemeralContainers")
        for i, container in enumerate(spec.get(field) or [])
        if _is_internal(container.get("image", ""))
    ]


def _is_internal(image: str) -> bool:
    return image.startswith(_INTERNAL) and image.partition("@")[0].partition(":")[0] not in _PUBLIC
