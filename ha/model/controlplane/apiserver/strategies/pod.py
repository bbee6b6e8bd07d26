"""Pods, and what they share with Pod templates: defaults and validation of a PodSpec."""

from __future__ import annotations

import copy
import math
import re
from collections.abc import Iterator

from ha.model.controlplane.apiserver.access.pods import keep_credentials
from ha.model.controlplane.apiserver.messages import omit_empty
from ha.model.controlplane.apiserver.strategy import Fields, Strategy
from ha.model.controlplane.apiserver.validation import check_labels, check_name
from ha.model.kube import errors
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import POD, Object
from ha.model.kube.node_affinity import REQUIRED
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.selectors import SelectorError, from_node_selector_requirements

_PULL_POLICIES = ("Always", "IfNotPresent", "Never")
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_PROBE_DEFAULTS = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}
_DNS_POLICIES = ("ClusterFirstWithHostNet", "ClusterFirst", "Default", "None")
_PROTOCOLS = ("SCTP", "TCP", "UDP")
_PORT_NAME_MAX = 15
_EPHEMERAL = "spec.ephemeralContainers"
_GATED = {
    "type": "PodScheduled",
    "status": "False",
    "reason": "SchedulingGated",
    "message": "Scheduling is blocked due to non-empty scheduling gates",
}
_VARIABLE_FIELDS = re.compile(
    r"metadata\.(name|namespace|uid|(labels|annotations)\['.+'\])|spec\.(nodeName|serviceAccountName)"
    r"|status\.(host|pod)IPs?"
)
_RESOURCES = re.compile(r"cpu|memory|ephemeral-storage|hugepages-.+|.+/.+")
_HANDLERS = ("exec", "grpc", "httpGet", "tcpSocket")
_RESTART_POLICIES = ("Always", "Never", "OnFailure")
TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_FIELD_NAMES = frozenset(
    {
        "spec.nodeName",
        "spec.restartPolicy",
        "spec.schedulerName",
        "spec.serviceAccountName",
        "spec.hostNetwork",
        "status.phase",
        "status.podIP",
        "status.nominatedNodeName",
    },
)
_FROZEN = (
    "pod updates may not change fields other than `spec.containers[*].image`,`spec.initContainers[*].image`,"
    "`spec.activeDeadlineSeconds`,`spec.tolerations` (only additions to existing tolerations),"
    "`spec.terminationGracePeriodSeconds` (allow it to be set to 1 if it was previously negative)"
)


def pods(eviction_toleration_s: float) -> Strategy:
    """Return the strategy. `eviction_toleration_s`: how long Pods stay on a node that is not ready, by default."""
    seconds = math.ceil(eviction_toleration_s)

    def default(pod: Object) -> None:
        spec = pod.setdefault("spec", {})
        default_pod_spec(spec)
        for container in [*(spec.get("initContainers") or []), *(spec.get("containers") or [])]:
            _default_requests(container["resources"])
            if spec.get("hostNetwork"):
                for port in container.get("ports") or []:
                    port.setdefault("hostPort", port.get("containerPort"))
        spec.setdefault("enableServiceLinks", True)

    def prepare(pod: Object) -> None:
        _reject_ephemeral_containers(pod)
        pod["status"] = {"phase": "Pending", "qosClass": qos_class(pod.get("spec") or {})}
        _tolerate_unready_nodes(pod.setdefault("spec", {}), seconds)
        if pod["spec"].get("schedulingGates"):
            pod["status"]["conditions"] = [dict(_GATED)]

    def prepare_for_update(new: Object, old: Object) -> None:
        _tolerate_unready_nodes(new["spec"], seconds)
        keep_credentials(new, old)
        for field in ("priority", "preemptionPolicy"):
            if field in old["spec"]:
                new["spec"].setdefault(field, old["spec"][field])

    return Strategy(
        kind=POD,
        prepare_for_create=prepare,
        default=default,
        validate=lambda pod: check_pod_spec(pod["spec"], "spec"),
        prepare_for_update=prepare_for_update,
        validate_update=_validate_update,
        fields=_fields,
        field_names=_FIELD_NAMES,
        has_field_conversion=True,
        grace_period_s=_grace_period_s,
        returns_deleted=True,
    )


def _reject_ephemeral_containers(pod: Object) -> None:
    if (pod.get("spec") or {}).get("ephemeralContainers"):
        text = "cannot be set on create; use the ephemeralcontainers updateContainers subresource instead"
        raise errors.invalid(POD, pod["metadata"].get("name", ""), [Cause.forbidden(_EPHEMERAL, text)])


def _default_requests(resources: Object) -> None:
    """Set missing requests to the limits."""
    if limits := resources.get("limits"):
        resources["requests"] = {**limits, **(resources.get("requests") or {})}


def _tolerate_unready_nodes(spec: Object, seconds: int) -> None:
    """Add missing tolerations. Upstream: the DefaultTolerationSeconds admission plugin."""
    tolerations = spec.setdefault("tolerations", [])
    for key in ("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"):
        if not any(_covers(t, key) for t in tolerations):
            toleration = {"key": key, "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": seconds}
            tolerations.append(toleration)


def _covers(toleration: Object, key: str) -> bool:
    return toleration.get("key", key) in {key, ""} and toleration.get("effect", "") in {"", "NoExecute"}


def qos_class(spec: Object) -> str:
    """Guaranteed: the limits of CPU and memory equal the requests in every container."""
    any_set, guaranteed = False, True
    for container in [*(spec.get("containers") or []), *(spec.get("initContainers") or [])]:
        resources = container.get("resources") or {}
        limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
        any_set = any_set or bool(limits or requests)
        for name in ("cpu", "memory"):
            guaranteed = guaranteed and name in limits and requests.get(name, limits[name]) == limits[name]
    if not any_set:
        return "BestEffort"
    return "Guaranteed" if guaranteed else "Burstable"


def _validate_update(new: Object, old: Object) -> list[Cause]:
    """Undo the allowed changes in a copy of the new spec. Then it must equal the old one."""
    masked = copy.deepcopy(new["spec"])
    before = old["spec"]
    for field in ("containers", "initContainers"):
        now, then = masked.get(field) or [], before.get(field) or []
        if len(now) != len(then):
            return [Cause.forbidden(f"spec.{field}", "pod updates may not add or remove containers")]
        for container, original in zip(now, then, strict=True):
            container["image"] = original["image"]
    gates = before.get("schedulingGates")
    if gates and all(gate in gates for gate in masked.get("schedulingGates") or ()):
        masked["schedulingGates"] = gates
        _undo_narrower_selector(masked, before)
    tolerations = before.get("tolerations") or []
    if all(t in (masked.get("tolerations") or []) for t in tolerations):
        masked["tolerations"] = tolerations
    for field in {"activeDeadlineSeconds", "tolerations"} - before.keys():
        masked.pop(field, None)
    if "activeDeadlineSeconds" in before and "activeDeadlineSeconds" in masked:
        if (deadline_s := masked["activeDeadlineSeconds"]) > before["activeDeadlineSeconds"]:
            text = "must be less than or equal to previous value"
            return [Cause.invalid("spec.activeDeadlineSeconds", deadline_s, text)]
        masked["activeDeadlineSeconds"] = before["activeDeadlineSeconds"]
    return [] if masked == before else [Cause.forbidden("spec", _FROZEN)]


def _undo_narrower_selector(spec: Object, before: Object) -> None:
    """The node selector of a gated Pod may gain labels."""
    if before.get("nodeSelector", {}).items() < spec.get("nodeSelector", {}).items():
        del spec["nodeSelector"]
        spec |= {"nodeSelector": before["nodeSelector"]} if "nodeSelector" in before else {}


def _grace_period_s(pod: Object, requested_s: int | None) -> int:
    """Return 0 for a Pod that no node runs: unassigned or finished."""
    spec, status = pod["spec"], pod.get("status") or {}
    if not spec.get("nodeName") or status.get("phase") in {"Failed", "Succeeded"}:
        return 0
    period_s = spec.get("terminationGracePeriodSeconds", 30) if requested_s is None else requested_s
    return max(0, int(period_s))


def _fields(pod: Object) -> Fields:
    spec, status = pod.get("spec") or {}, pod.get("status") or {}
    return {
        "spec.nodeName": spec.get("nodeName", ""),
        "spec.restartPolicy": spec.get("restartPolicy", ""),
        "spec.schedulerName": spec.get("schedulerName", ""),
        "spec.serviceAccountName": spec.get("serviceAccountName", ""),
        "spec.hostNetwork": "true" if spec.get("hostNetwork") else "false",
        "status.phase": status.get("phase", ""),
        "status.podIP": status.get("podIP", ""),
        "status.nominatedNodeName": status.get("nominatedNodeName", ""),
    }


def default_pod_spec(spec: Object) -> None:
    """Set upstream's defaults for the fields that exist here."""
    omit_empty("PodSpec", spec)
    for container in [*(spec.get("initContainers") or []), *(spec.get("containers") or [])]:
        _default_container(container)
    spec.setdefault("restartPolicy", "Always")
    spec.setdefault("terminationGracePeriodSeconds", 30)
    spec.setdefault("dnsPolicy", "ClusterFirst")
    spec.setdefault("securityContext", {})
    spec.setdefault("schedulerName", "default-scheduler")
    if account := spec.get("serviceAccountName") or spec.get("serviceAccount"):
        spec["serviceAccountName"] = spec["serviceAccount"] = account
    for volume in spec.get("volumes") or []:
        if volume.keys() == {"name"}:
            volume["emptyDir"] = {}
        if "hostPath" in volume:
            volume["hostPath"].setdefault("type", "")
        for source in volume.keys() & {"configMap", "downwardAPI", "projected", "secret"}:
            volume[source].setdefault("defaultMode", 0o644)


def _default_container(container: Object) -> None:
    container.setdefault("resources", {})
    container.setdefault("terminationMessagePath", "/dev/termination-log")
    container.setdefault("terminationMessagePolicy", "File")
    container.setdefault("imagePullPolicy", _pull_policy(container.get("image", "")))
    for port in container.get("ports") or []:
        port.setdefault("protocol", "TCP")
    for probe in filter(None, map(container.get, _PROBES)):
        probe |= {field: probe.get(field) or value for field, value in _PROBE_DEFAULTS.items()}
        if "httpGet" in probe:
            probe["httpGet"] = {"path": "/", "scheme": "HTTP", **probe["httpGet"]}
    for variable in container.get("env") or []:
        if reference := (variable.get("valueFrom") or {}).get("fieldRef"):
            reference.setdefault("apiVersion", "v1")


def _pull_policy(image: str) -> str:
    """Return "Always" for the tag ``latest``, which is the default tag. A digest never changes."""
    if "@" in image:
        return "IfNotPresent"
    tag = image.rpartition("/")[2].partition(":")[2]
    return "IfNotPresent" if tag and tag != "latest" else "Always"


def check_pod_spec(spec: Object, path: str) -> list[Cause]:
    containers = spec.get("containers") or []
    causes = [] if containers else [Cause.required(f"{path}.containers")]
    names: set[str] = set()
    for field in ("containers", "initContainers"):
        for i, container in enumerate(spec.get(field) or []):
            causes += _check_container(container, f"{path}.{field}[{i}]", names)
    causes += [*_check_volumes(spec, path), *_check_mounts(spec, path), *_check_dns(spec, path)]
    causes += _check_placement(spec, path)
    if (deadline_s := spec.get("activeDeadlineSeconds", 1)) < 1:
        causes.append(Cause.invalid(f"{path}.activeDeadlineSeconds", deadline_s, "must be greater than 0"))
    if spec["restartPolicy"] not in _RESTART_POLICIES:
        causes.append(Cause.unsupported(f"{path}.restartPolicy", spec["restartPolicy"], _RESTART_POLICIES))
    if spec["terminationGracePeriodSeconds"] < 0:
        text = "must be greater than or equal to 0"
        value = spec["terminationGracePeriodSeconds"]
        causes.append(Cause.invalid(f"{path}.terminationGracePeriodSeconds", value, text))
    if node := spec.get("nodeName"):
        causes += check_name(f"{path}.nodeName", node, "subdomain")
    for i, volume in enumerate(spec.get("volumes") or []):  # the name becomes a path on the node
        causes += check_name(f"{path}.volumes[{i}].name", volume.get("name", ""), "label")
    for i, toleration in enumerate(spec.get("tolerations") or []):
        causes += _check_toleration(toleration, f"{path}.tolerations[{i}]")
    return causes


def _check_volumes(spec: Object, path: str) -> list[Cause]:
    causes, names = [], set()
    for i, volume in enumerate(spec.get("volumes") or []):
        if (name := volume.get("name", "")) in names:
            causes.append(Cause.duplicate(f"{path}.volumes[{i}].name", name))
        names.add(name)
        causes += [
            Cause.invalid(
                f"{path}.volumes[{i}].{source}.items[{j}].path", file, "must not begin with '/' or contain '..'"
            )
            for source in ("configMap", "downwardAPI", "secret")
            for j, item in enumerate(volume.get(source, {}).get("items", ()))
            if (file := item.get("path", "")).startswith("/") or ".." in file.split("/")
        ]
        causes += [
            Cause.forbidden(f"{path}.volumes[{i}].{source}", "may not specify more than 1 volume type")
            for source in sorted(volume.keys() - {"name"})[1:]
        ]
    return causes


def _check_mounts(spec: Object, path: str) -> Iterator[Cause]:
    volumes = {volume.get("name") for volume in spec.get("volumes") or []}
    for field in ("containers", "initContainers"):
        for i, container in enumerate(spec.get(field) or []):
            targets = set()
            for j, mount in enumerate(container.get("volumeMounts") or []):
                at, target = f"{path}.{field}[{i}].volumeMounts[{j}]", mount.get("mountPath")
                if mount.get("name") not in volumes:
                    yield Cause.not_found(f"{at}.name", mount.get("name", ""))
                if not target:
                    yield Cause.required(f"{at}.mountPath")
                elif target in targets:
                    yield Cause.invalid(f"{at}.mountPath", target, "must be unique")
                targets.add(target)


def _check_placement(spec: Object, path: str) -> list[Cause]:
    causes = check_labels(f"{path}.nodeSelector", spec.get("nodeSelector") or {})
    required = spec.get("affinity", {}).get("nodeAffinity", {}).get(REQUIRED, {})
    for i, term in enumerate(required.get("nodeSelectorTerms", ())):
        try:
            from_node_selector_requirements(term.get("matchExpressions", ()))
        except SelectorError as error:
            field = f"{path}.affinity.nodeAffinity.{REQUIRED}.nodeSelectorTerms[{i}].matchExpressions"
            causes.append(Cause.invalid(field, term["matchExpressions"], str(error)))
    return causes


def _check_dns(spec: Object, path: str) -> list[Cause]:
    names = [field for field in ("hostname", "subdomain") if spec.get(field)]
    causes = [cause for field in names for cause in check_name(f"{path}.{field}", spec[field], "label")]
    if spec["dnsPolicy"] not in _DNS_POLICIES:
        causes.append(Cause.unsupported(f"{path}.dnsPolicy", spec["dnsPolicy"], _DNS_POLICIES))
    if spec["dnsPolicy"] == "None" and "dnsConfig" not in spec:
        causes.append(Cause.required(f"{path}.dnsConfig", "must provide `dnsConfig` when `dnsPolicy` is None"))
    return causes


def check_ephemeral_containers(added: list[Object], spec: Object) -> list[Cause]:
    """Set the defaults of ephemeral containers, and check them. `spec`: that of their Pod."""
    causes: list[Cause] = []
    names = {c["name"] for field in ("containers", "initContainers") for c in spec.get(field) or []}
    for i, container in enumerate(added):
        omit_empty("EphemeralContainer", container)
        _default_container(container)
        causes += _check_container(container, f"{_EPHEMERAL}[{i}]", names)
    return causes


def _check_container(container: Object, path: str, names: set[str]) -> list[Cause]:
    causes: list[Cause] = []
    name = container.get("name", "")
    if not name:
        causes.append(Cause.required(f"{path}.name"))
    elif name in names:
        causes.append(Cause.duplicate(f"{path}.name", name))
    else:
        causes += check_name(f"{path}.name", name, "label")
    names.add(name)
    if not container.get("image"):
        causes.append(Cause.required(f"{path}.image"))
    if container["imagePullPolicy"] not in _PULL_POLICIES:
        causes.append(Cause.unsupported(f"{path}.imagePullPolicy", container["imagePullPolicy"], _PULL_POLICIES))
    causes += [cause for p in _PROBES if p in container for cause in _check_probe(container[p], f"{path}.{p}")]
    causes += _check_resources(container["resources"], f"{path}.resources")
    for i, variable in enumerate(container.get("env") or []):
        causes += _check_variable(variable, f"{path}.env[{i}]")
    port_names: set[str] = set()
    for i, port in enumerate(container.get("ports") or []):
        causes += _check_container_port(port, f"{path}.ports[{i}]", port_names)
    return causes


def _check_variable(variable: Object, path: str) -> Iterator[Cause]:
    if not variable.get("name"):
        yield Cause.required(f"{path}.name")
    if variable.get("value") and "valueFrom" in variable:
        yield Cause.invalid(f"{path}.valueFrom", "", "may not be specified when `value` is not empty")
    reference = variable.get("valueFrom", {}).get("fieldRef")
    if reference is not None and not _VARIABLE_FIELDS.fullmatch(field := reference.get("fieldPath", "")):
        yield Cause.invalid(f"{path}.valueFrom.fieldRef.fieldPath", field, f"field label not supported: {field}")


def _check_container_port(port: Object, path: str, names: set[str]) -> list[Cause]:
    number, field = port.get("containerPort"), f"{path}.containerPort"
    causes = [Cause.required(field)] if number is None else _check_port(field, number)
    if port["protocol"] not in ("", *_PROTOCOLS):
        causes.append(Cause.unsupported(f"{path}.protocol", port["protocol"], _PROTOCOLS))
    if len(port.get("name", "")) > _PORT_NAME_MAX:
        causes.append(Cause.invalid(f"{path}.name", port["name"], f"must be no more than {_PORT_NAME_MAX} characters"))
    if name := port.get("name"):
        causes += [Cause.duplicate(f"{path}.name", name)] if name in names else []
        names.add(name)
    return causes


def _check_port(path: str, port: int) -> list[Cause]:
    return [] if 0 < port < 65536 else [Cause.invalid(path, port, "must be between 1 and 65535, inclusive")]


def _check_probe(probe: Object, path: str) -> list[Cause]:
    handlers = [name for name in _HANDLERS if name in probe]
    causes = [] if handlers else [Cause.required(path, "must specify a handler type")]
    causes += [Cause.forbidden(f"{path}.{h}", "may not specify more than 1 handler type") for h in handlers[1:]]
    for handler in handlers:
        port = probe[handler].get("port", 0)
        if handler != "exec" and isinstance(port, int):
            causes += _check_port(f"{path}.{handler}.port", port)
    for field, value in probe.items():
        if isinstance(value, int) and value < 0:
            causes.append(Cause.invalid(f"{path}.{field}", value, "must be greater than or equal to 0"))
    successes = probe.get("successThreshold", 1)
    if successes > 1 and not path.endswith("readinessProbe"):
        causes.append(Cause.invalid(f"{path}.successThreshold", successes, "must be 1"))
    return causes


def _check_resources(resources: Object, path: str) -> list[Cause]:
    limits, requests = resources.get("limits") or {}, resources.get("requests") or {}
    causes = [
        Cause.invalid(f"{path}.{field}[{name}]", str(amount), "must be greater than or equal to 0")
        for field, amounts in (("limits", limits), ("requests", requests))
        for name, amount in amounts.items()
        if parse_quantity(amount) < 0
    ]
    causes += [
        Cause.invalid(f"{path}.{field}[{name}]", name, "must be a standard resource for containers")
        for field, amounts in (("limits", limits), ("requests", requests))
        for name in amounts
        if not _RESOURCES.fullmatch(name)
    ]
    return causes + [
        Cause.invalid(f"{path}.requests", str(amount), f"must be less than or equal to {name} limit of {limits[name]}")
        for name, amount in requests.items()
        if name in limits and parse_quantity(amount) > parse_quantity(limits[name])
    ]


def _check_toleration(toleration: Object, path: str) -> list[Cause]:
    causes: list[Cause] = []
    operator = toleration.get("operator") or "Equal"
    if operator not in {"Equal", "Exists"}:
        causes.append(Cause.unsupported(f"{path}.operator", operator, ("Equal", "Exists")))
    if not toleration.get("key") and operator != "Exists":
        text = 'operator must be Exists when `key` is empty, which means "match all values and all keys"'
        causes.append(Cause.invalid(f"{path}.operator", operator, text))
    if operator == "Exists" and toleration.get("value"):
        text = "value must be empty when `operator` is 'Exists'"
        causes.append(Cause.invalid(f"{path}.operator", toleration["value"], text))
    effect = toleration.get("effect")
    if effect and effect not in TAINT_EFFECTS:
        causes.append(Cause.unsupported(f"{path}.effect", effect, TAINT_EFFECTS))
    if "tolerationSeconds" in toleration and effect != "NoExecute":
        text = "effect must be 'NoExecute' when `tolerationSeconds` is set"
        causes.append(Cause.invalid(f"{path}.effect", effect or "", text))
    return causes
