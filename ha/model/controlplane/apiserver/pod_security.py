"""Enforces the Pod Security Standards in namespaces with the label `ENFORCE`. Upstream: the PodSecurity plugin. Pure.

The rules are those of Kubernetes 1.32, whatever version a namespace requests. They apply to new Pods and to new
ephemeral containers. They check the manifest only: a container still has the isolation that its node provides.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator

from ha.model.kube import errors
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import name_of

ENFORCE = "pod-security.kubernetes.io/enforce"
LEVELS = ("privileged", "baseline", "restricted")

_BASELINE_CAPABILITIES = re.compile(
    "AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|SETFCAP|SETGID|SETPCAP|SETUID|SYS_CHROOT"
)
_SAFE_SYSCTLS = re.compile(
    r"kernel\.shm_rmid_forced|net\.ipv4\.(ip_local_(port_range|reserved_ports)|ip_unprivileged_port_start"
    r"|ping_group_range|tcp_(fin_timeout|keepalive_(intvl|probes|time)|syncookies|[rw]mem))"
)
_SELINUX_TYPES = re.compile("(container_(engine_|init_|kvm_)?t)?")
_RESTRICTED_VOLUME_FIELDS = re.compile(
    "name|configMap|csi|downwardAPI|emptyDir|ephemeral|image|persistentVolumeClaim|projected|secret"
)
_CONFINED = ("RuntimeDefault", "Localhost")


def check_pod_security(pod: Object, level: str) -> None:
    """Raise ApiError (403) if a Pod violates a level."""
    if level not in LEVELS[1:]:
        return
    found = dict(_baseline(pod["spec"])) | (dict(_restricted(pod["spec"])) if level == "restricted" else {})
    if violations := [f"{rule} ({', '.join(culprits)})" for rule, culprits in found.items() if culprits]:
        raise errors.forbidden(POD, name_of(pod), f'violates PodSecurity "{level}:latest": {", ".join(violations)}')


def _baseline(spec: Object) -> Iterator[tuple[str, list[str]]]:
    """Yield each rule with the parts of a Pod that violate it."""

    def has_other_capability(context: Object) -> bool:
        return not all(map(_BASELINE_CAPABILITIES.fullmatch, context.get("capabilities", {}).get("add", ())))

    yield "host namespaces", [f"{field}=true" for field in ("hostNetwork", "hostPID", "hostIPC") if spec.get(field)]
    yield "hostPath volumes", [f'volume "{v["name"]}"' for v in spec.get("volumes", ()) if "hostPath" in v]
    yield "hostPort", [_describe(c) for c in _containers(spec) if any(p.get("hostPort") for p in c.get("ports", ()))]
    yield "privileged", _find(spec, lambda context: context.get("privileged"))
    yield "hostProcess", _find(spec, lambda context: context.get("windowsOptions", {}).get("hostProcess"))
    yield "non-default capabilities", _find(spec, has_other_capability)
    yield "procMount", _find(spec, lambda context: context.get("procMount", "Default") != "Default")
    yield "seLinuxOptions", _find(spec, _has_other_selinux_label)
    for field in ("appArmorProfile", "seccompProfile"):
        yield field, _find(spec, lambda context, f=field: f in context and context[f].get("type") not in _CONFINED)
    sysctls = [sysctl.get("name", "") for sysctl in spec["securityContext"].get("sysctls", ())]
    yield "forbidden sysctls", [name for name in sysctls if not _SAFE_SYSCTLS.fullmatch(name)]


def _restricted(spec: Object) -> Iterator[tuple[str, list[str]]]:
    """Yield each additional rule with the parts of a Pod that violate it."""

    def keeps_capability(context: Object) -> bool:
        capabilities = context.get("capabilities", {})
        return "ALL" not in capabilities.get("drop", ()) or bool({*capabilities.get("add", ())} - {"NET_BIND_SERVICE"})

    volumes = [v for v in spec.get("volumes", ()) if not all(map(_RESTRICTED_VOLUME_FIELDS.fullmatch, v))]
    yield "restricted volume types", [f'volume "{volume["name"]}"' for volume in volumes]
    yield (
        "allowPrivilegeEscalation != false",
        _find(spec, lambda context: context.get("allowPrivilegeEscalation", True)),
    )
    yield "unrestricted capabilities", _find(spec, keeps_capability)
    yield "runAsNonRoot != true", _find(spec, lambda context: not context.get("runAsNonRoot"))
    yield "runAsUser=0", _find(spec, lambda context: context.get("runAsUser") == 0)
    yield "seccompProfile", _find(spec, lambda context: context.get("seccompProfile", {}).get("type") not in _CONFINED)


def _has_other_selinux_label(context: Object) -> bool:
    options = context.get("seLinuxOptions", {})
    return bool(options.get("user") or options.get("role")) or not _SELINUX_TYPES.fullmatch(options.get("type", ""))


def _find(spec: Object, violates: Callable[..., object]) -> list[str]:
    """Return the containers that violate a rule. Their security context inherits from that of the Pod."""
    return [_describe(c) for c in _containers(spec) if violates(spec["securityContext"] | c.get("securityContext", {}))]


def _containers(spec: Object) -> list[Object]:
    return [c for field in ("initContainers", "containers", "ephemeralContainers") for c in spec.get(field, ())]


def _describe(container: Object) -> str:
    return f'container "{container["name"]}"'
