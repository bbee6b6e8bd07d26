"""Gives a Pod the credentials of its ServiceAccount. Upstream: the ServiceAccount admission plugin. Pure."""

from __future__ import annotations

from ha.model.kube import errors
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import object_key, uid_of
from ha.model.kube.tokens import LIFETIME_S

_DIRECTORY = "/var/run/secrets/kubernetes.io/serviceaccount"


def account_of(pod: Object) -> str:
    """Return the name of a Pod's ServiceAccount."""
    return str(pod["spec"].get("serviceAccountName") or pod["spec"].get("serviceAccount") or "default")


def add_credentials(pod: Object, account: Object | None) -> None:
    """Set a new Pod's ServiceAccount and mount its token. Raises ApiError (403) if the account does not exist.

    Unlike upstream, ``default`` may be missing. The controller-manager creates it soon, and the kubelet waits for it.
    """
    spec, name = pod["spec"], account_of(pod)
    if account is None and name != "default":
        namespace, pod_name = object_key(pod)
        why = f'error looking up service account {namespace}/{name}: serviceaccount "{name}" not found'
        raise errors.forbidden(POD, pod_name, why)
    spec["serviceAccountName"] = spec["serviceAccount"] = name
    if secrets := [secret for secret in (account or {}).get("imagePullSecrets", ()) if secret.get("name")]:
        spec.setdefault("imagePullSecrets", secrets)
    if spec.get("automountServiceAccountToken", (account or {}).get("automountServiceAccountToken", True)):
        _mount(pod)


def keep_credentials(new: Object, old: Object) -> None:
    """Keep the fields from `add_credentials` in an update, so that a Pod can be replaced by its original manifest."""
    for field in ("serviceAccountName", "serviceAccount", "imagePullSecrets"):
        if field in old["spec"]:
            new["spec"].setdefault(field, old["spec"][field])
    if _has_volume(old) and not _has_volume(new):
        _mount(new)


def _volume_name(pod: Object) -> str:
    return f"kube-api-access-{uid_of(pod)[:5]}"


def _has_volume(pod: Object) -> bool:
    return any(volume.get("name") == _volume_name(pod) for volume in pod["spec"].get("volumes", ()))


def _mount(pod: Object) -> None:
    """Mount token, CA and namespace in all containers that have nothing at the standard path."""
    spec, name = pod["spec"], _volume_name(pod)
    containers = [*spec.get("initContainers", ()), *spec.get("containers", ())]
    lacking = [c for c in containers if all(m.get("mountPath") != _DIRECTORY for m in c.get("volumeMounts", ()))]
    if not lacking:
        return
    for container in lacking:
        container.setdefault("volumeMounts", []).append({"name": name, "readOnly": True, "mountPath": _DIRECTORY})
    namespace = {"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}
    sources = [
        {"serviceAccountToken": {"expirationSeconds": LIFETIME_S, "path": "token"}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [namespace]}},
    ]
    spec.setdefault("volumes", []).append({"name": name, "projected": {"sources": sources, "defaultMode": 0o644}})
