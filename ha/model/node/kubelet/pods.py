"""Pod manifests: static pods, grace periods, and the components of the cluster that containers run. Pure."""

from __future__ import annotations

from collections.abc import Collection
from hashlib import blake2b

import orjson

from ha.model.kube.kinds import Object
from ha.model.node.kubelet.config import Config, Daemon
from ha.model.node.runtime import Container, PodSandbox

CONFIG_VARIABLE = "HA_CONFIG"
"""The environment variable that holds a program's configuration, as JSON."""
MIRROR = "kubernetes.io/config.mirror"
"""The annotation of a mirror pod: the hash of the static pod that it mirrors."""
HASH = "kubernetes.io/config.hash"
"""The annotation of a static pod: the hash of its manifest."""
PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_SOURCE = "kubernetes.io/config.source"


class ImagePullError(Exception):
    """The pod may not use this image (``ErrImagePull``)."""


def containers(pod: Object) -> list[Object]:
    """The pod's containers, without its init containers."""
    return pod["spec"].get("containers") or []


def init_containers(pod: Object) -> list[Object]:
    """The containers that run first, one by one. Each must succeed, or just start if it is a sidecar."""
    return pod["spec"].get("initContainers") or []


def is_sidecar(container: Object) -> bool:
    """Whether an init container keeps running with the containers of the pod."""
    return container.get("restartPolicy") == "Always"


def has_commands(container: Object) -> bool:
    """Whether a probe or a lifecycle hook runs a command in the container."""
    return any("exec" in handler for handler in [*hooks_of(container), *(container.get(name) or {} for name in PROBES)])


def hooks_of(container: Object) -> list[Object]:
    """The handlers of ``postStart`` and ``preStop``. A missing handler is an empty object."""
    hooks = container.get("lifecycle") or {}
    return [hooks.get(name) or {} for name in ("postStart", "preStop")]


def ephemeral_containers(pod: Object) -> list[Object]:
    """The containers that ``kubectl debug`` has added. They run once, and the pod does not depend on them."""
    return pod["spec"].get("ephemeralContainers") or []


def should_restart(pod: Object, ended: Container) -> bool:
    policy = pod["spec"].get("restartPolicy") or "Always"
    if any(c["name"] == ended.name for c in ephemeral_containers(pod)):
        return False
    if (first := next((c for c in init_containers(pod) if c["name"] == ended.name), None)) is not None:
        policy = "Always" if is_sidecar(first) else "OnFailure" if policy == "Always" else policy
    return policy == "Always" or (policy == "OnFailure" and ended.exit_code != 0)


def grace_period_s(pod: Object) -> float:
    deletion = pod["metadata"].get("deletionGracePeriodSeconds")
    wanted = deletion if deletion is not None else pod["spec"].get("terminationGracePeriodSeconds", 30)
    return max(float(wanted), 0.0)


def sandbox_of(pod: Object) -> PodSandbox:
    meta = pod["metadata"]
    return PodSandbox(meta["uid"], meta["namespace"], meta["name"], host_network=bool(pod["spec"].get("hostNetwork")))


def is_mirror(pod: Object) -> bool:
    """Whether a pod from the API is a mirror pod, which the kubelet does not run."""
    return MIRROR in (pod["metadata"].get("annotations") or {})


def static_pod(manifest: Object, node: str) -> Object:
    """Complete the manifest of a static pod: bind it to the node, derive its name and uid, and tolerate all taints."""
    digest = blake2b(orjson.dumps([node, manifest], option=orjson.OPT_SORT_KEYS), digest_size=16).hexdigest()
    meta, spec = manifest["metadata"], manifest["spec"]
    return {
        **manifest,
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            **meta,
            "name": f"{meta['name']}-{node}",
            "namespace": meta.get("namespace") or "default",
            "uid": digest,
            "annotations": {**(meta.get("annotations") or {}), HASH: digest, _SOURCE: "file"},
        },
        "spec": {
            **spec,
            "nodeName": node,
            "tolerations": [*(spec.get("tolerations") or []), {"operator": "Exists", "effect": "NoExecute"}],
        },
    }


def daemon_of(pod: Object, container: Object, config: Config) -> Daemon | None:
    """Return the component of the cluster that a container of a DaemonSet runs, if any."""
    if pod["metadata"]["namespace"] != "kube-system":
        return None
    return config.daemons.get(_with_known_tag(str(container.get("image")), config.daemons))


def _with_known_tag(image: str, known: Collection[str]) -> str:
    """Return the known name of an image of this project. Its tag is a release, and a snapshot may be of any release."""
    if image in known or not image.startswith("ha/"):
        return image
    return next((one for one in known if one.partition(":")[0] == image.partition(":")[0]), image)


def process_of(pod: Object, container: Object, *, is_static: bool) -> str:
    """Return the name of a container's process. Raises ValueError.

    The process of a static pod has the container's name, so that users find its log and its disk by that name. The
    caller decides by a pod's source whether it is static, because every user of the API can write annotations.
    """
    meta, name = pod["metadata"], container["name"]
    process = str(name) if is_static else f"{meta['namespace']}_{meta['name']}_{name}"
    if "/" in process:  # it names a log file and a directory
        raise ValueError(f"invalid name {process!r}")
    return process


def component_of(container: Object, config: Config, *, is_static: bool) -> tuple[str, bytes] | None:
    """Return program and configuration if the image is a program of this project. Raises ImagePullError."""
    image = str(container.get("image") or "")
    program = config.images.get(_with_known_tag(image, config.images))
    if image in config.static_pod_images:
        if not is_static:
            raise ImagePullError(f"pull access denied for {image}: only the cluster's static pods may use this image")
        program = config.static_pod_images[image]
    if program is None:
        return None
    variables = {v["name"]: v.get("value", "") for v in container.get("env") or []}
    return program, str(variables.get(CONFIG_VARIABLE) or "{}").encode()
