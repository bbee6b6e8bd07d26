"""What the columns of ``kubectl get`` show: functions of an object and the time."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias

from ha.model.kube.conditions import condition, condition_status
from ha.model.kube.kinds import Object
from ha.model.kube.meta import controller_of, labels_of, parse_time
from ha.model.kube.selectors import from_label_selector

Cell: TypeAlias = "str | float | None"
CellFunction: TypeAlias = Callable[[Object, float], Cell]
"""Returns the text or number for an object. The second argument is the time, in seconds since the epoch."""

NONE = "<none>"
JOB_POD = "spec.jobTemplate.spec.template.spec"
_LISTED_MAX = 3
_MINUTE_S, _HOUR_S, _DAY_S = 60, 3600, 86400
_YEAR_S = 365 * _DAY_S
_ROLE_LABEL = "node-role.kubernetes.io/"


# -- times -------------------------------------------------------------------------------------------------

_DURATIONS = (
    (2 * _MINUTE_S, 1, "s", 0, ""),
    (10 * _MINUTE_S, _MINUTE_S, "m", 1, "s"),
    (3 * _HOUR_S, _MINUTE_S, "m", 0, ""),
    (8 * _HOUR_S, _HOUR_S, "h", _MINUTE_S, "m"),
    (2 * _DAY_S, _HOUR_S, "h", 0, ""),
    (8 * _DAY_S, _DAY_S, "d", _HOUR_S, "h"),
    (2 * _YEAR_S, _DAY_S, "d", 0, ""),
    (8 * _YEAR_S, _YEAR_S, "y", _DAY_S, "d"),
    (float("inf"), _YEAR_S, "y", 0, ""),
)
"""Below the limit, a duration is written in this unit, and its remainder in the second unit, if there is one."""


def format_duration(duration_s: float) -> str:
    """Return a duration with two or three digits, such as ``95s``, ``9m22s`` or ``3h``."""
    seconds = int(duration_s)
    if seconds < 0:
        return "0s" if seconds == -1 else "<invalid>"  # clocks of two machines may differ a little
    _, unit_s, letter, small_s, small_letter = next(row for row in _DURATIONS if seconds < row[0])
    count, rest_s = divmod(seconds, unit_s)
    rest = rest_s // small_s if small_s else 0
    return f"{count}{letter}" + (f"{rest}{small_letter}" if rest else "")


def since(moment: str | None, now_s: float) -> str:
    return format_duration(now_s - parse_time(moment)) if moment else "<unknown>"


# -- cells of many kinds -----------------------------------------------------------------------------------


def field(path: str, default: Cell = "") -> CellFunction:
    """Return the function for a cell that shows one field."""
    *parents, name = path.split(".")

    def cell(obj: Object, _now_s: float) -> Cell:
        for parent in parents:
            obj = obj.get(parent) or {}
        value: Cell = obj.get(name) or default
        return value

    return cell


def count(*fields: str) -> CellFunction:
    """Return the function for a cell that counts the elements of fields."""
    return lambda obj, _now_s: sum(len(obj.get(field) or ()) for field in fields)


def status_of(obj: Object) -> Object:
    status: Object = obj.get("status") or {}
    return status


def format_labels(labels: Mapping[str, str] | None) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted((labels or {}).items())) or NONE


def format_some(items: Sequence[str], default: str) -> str:
    """Return the first items, and how many there are besides."""
    text = ",".join(items[:_LISTED_MAX]) or default
    return f"{text} + {len(items) - _LISTED_MAX} more..." if len(items) > _LISTED_MAX else text


def template_containers(field: str, path: str = "spec.template.spec") -> CellFunction:
    """Return the function for a cell that lists a field of the containers in the Pod spec at a path."""

    def cell(obj: Object, _now_s: float) -> str:
        for parent in path.split("."):
            obj = obj[parent]
        return ",".join(c.get(field, "") for c in obj["containers"])

    return cell


def selector(obj: Object, _now_s: float, *, default: str = "") -> str:
    return str(from_label_selector(obj["spec"].get("selector") or {})) or default


# -- Pods --------------------------------------------------------------------------------------------------

POD_PHASES_FINAL = {"Succeeded": "The Pod has succeeded.", "Failed": "The Pod has failed."}


def pod_ip(pod: Object, _now_s: float) -> str:
    ips = status_of(pod).get("podIPs") or [{"ip": NONE}]
    return str(ips[0]["ip"])


def pod_ready(pod: Object, _now_s: float) -> str:
    sidecars = _sidecars(pod)
    ready = sum(c.get("ready") is True and "running" in c["state"] for c in _started_containers(pod))
    return f"{ready}/{len(pod['spec']['containers']) + len(sidecars)}"


def pod_status(pod: Object, _now_s: float) -> str:
    status = status_of(pod)
    phase: str = status.get("phase", "")
    if pod["metadata"].get("deletionTimestamp"):
        if status.get("reason") == "NodeLost":
            return "Unknown"
        if phase not in POD_PHASES_FINAL:
            return "Terminating"
    initialization = _initialization(pod)
    if initialization and condition_status(pod, "Initialized") != "True":
        return initialization
    if stopped := _stopped(pod):
        return stopped
    gated = (condition(pod, "PodScheduled") or {}).get("reason") == "SchedulingGated"
    return initialization or ("SchedulingGated" if gated else status.get("reason") or phase)


def pod_restarts(pod: Object, now_s: float) -> str:
    containers = _started_containers(pod)
    restarts = sum(c.get("restartCount", 0) for c in containers)
    ends = [(c.get("lastState") or {}).get("terminated", {}).get("finishedAt") or "" for c in containers]
    last = max(ends, default="")
    return f"{restarts} ({since(last, now_s)} ago)" if restarts and last else str(restarts)


def _sidecars(pod: Object) -> set[str]:
    """Return the names of the init containers that run as long as the Pod."""
    return {c["name"] for c in pod["spec"].get("initContainers") or () if c.get("restartPolicy") == "Always"}


def _started_containers(pod: Object) -> list[Object]:
    """Return the status of the sidecars and containers, or of all init containers while one of them delays the Pod."""
    status, sidecars = status_of(pod), _sidecars(pod)
    first: list[Object] = status.get("initContainerStatuses") or []
    if _initialization(pod) and condition_status(pod, "Initialized") != "True":
        return first
    return [c for c in first if c["name"] in sidecars] + (status.get("containerStatuses") or [])


def _initialization(pod: Object) -> str:
    """Describe the init container that delays the Pod. Return an empty string if there is none."""
    sidecars = _sidecars(pod)
    for i, container in enumerate(status_of(pod).get("initContainerStatuses") or ()):
        state = container["state"]
        terminated, waiting = state.get("terminated"), state.get("waiting") or {}
        has_succeeded = terminated is not None and terminated.get("exitCode") == 0
        if has_succeeded or (container["name"] in sidecars and container.get("started")):
            continue
        if terminated is not None:
            return f"Init:{_describe_exit(terminated)}"
        if waiting.get("reason", "PodInitializing") != "PodInitializing":
            return f"Init:{waiting['reason']}"
        return f"Init:{i}/{len(pod['spec']['initContainers'])}"
    return ""


def _stopped(pod: Object) -> str:
    """Describe the first container that does not run. Return an empty string if all of them do."""
    containers = status_of(pod).get("containerStatuses") or ()
    terminated = [t for c in containers if (t := c["state"].get("terminated")) is not None]
    reasons = [_describe_stop(c["state"]) for c in containers]
    reason = next(filter(None, reasons), "")
    if reason != "Completed":
        return reason
    failed = next((_describe_exit(t) for t in terminated if t.get("exitCode")), "")
    if not any(c.get("ready") and "running" in c["state"] for c in containers):
        return failed or reason
    return "Running" if condition_status(pod, "Ready") == "True" else failed or "NotReady"


def _describe_stop(state: Object) -> str:
    waiting = (state.get("waiting") or {}).get("reason", "")
    return waiting or (_describe_exit(state["terminated"]) if "terminated" in state else "")


def _describe_exit(terminated: Object) -> str:
    if reason := terminated.get("reason"):
        return str(reason)
    signal = terminated.get("signal")
    return f"Signal:{signal}" if signal else f"ExitCode:{terminated['exitCode']}"


def readiness_gates(pod: Object, _now_s: float) -> str:
    gates = [gate["conditionType"] for gate in pod["spec"].get("readinessGates") or ()]
    return f"{sum(condition_status(pod, gate) == 'True' for gate in gates)}/{len(gates)}" if gates else NONE


# -- other kinds -------------------------------------------------------------------------------------------


def node_status(node: Object, _now_s: float) -> str:
    ready = condition_status(node, "Ready")
    text = "Unknown" if not ready else "Ready" if ready == "True" else "NotReady"
    return f"{text},SchedulingDisabled" if (node.get("spec") or {}).get("unschedulable") else text


def node_roles(node: Object, _now_s: float) -> str:
    labels = labels_of(node)
    roles = {label.removeprefix(_ROLE_LABEL) for label in labels if label.startswith(_ROLE_LABEL)}
    return ",".join(sorted(filter(None, roles | {labels.get("kubernetes.io/role", "")}))) or NONE


def node_address(type_: str) -> CellFunction:
    def cell(node: Object, _now_s: float) -> str:
        addresses = status_of(node).get("addresses") or ()
        return next((a["address"] for a in addresses if a["type"] == type_), NONE)

    return cell


def external_ips(service: Object, _now_s: float) -> str:
    spec = service["spec"]
    type_, chosen = spec.get("type"), spec.get("externalIPs") or []
    if type_ == "ExternalName":
        return str(spec.get("externalName", ""))
    if type_ != "LoadBalancer":
        return ",".join(chosen) or NONE
    ingress = (status_of(service).get("loadBalancer") or {}).get("ingress") or ()
    assigned = sorted({i.get("ip") or i.get("hostname") or "" for i in ingress} - {""})
    return ",".join([*assigned, *chosen]) or "<pending>"


def service_ports(service: Object, _now_s: float) -> str:
    def describe(port: Object) -> str:
        node_port = f":{port['nodePort']}" if port.get("nodePort") else ""
        return f"{port['port']}{node_port}/{port['protocol']}"

    return ",".join(map(describe, service["spec"].get("ports") or ())) or NONE


def endpoints(endpoints: Object, _now_s: float) -> str:
    subsets = endpoints.get("subsets") or ()
    listed: list[str] = []
    for subset in subsets:
        ips = [a["ip"] for a in subset.get("addresses") or ()]
        hosts = [f"[{ip}]" if ":" in ip else ip for ip in ips]
        ports = subset.get("ports") or ()
        listed += [f"{host}:{port['port']}" for port in ports for host in hosts] if ports else ips
    return format_some(listed, "" if subsets else NONE)


def slice_ports(endpoint_slice: Object, _now_s: float) -> str:
    ports = endpoint_slice.get("ports") or ()
    return format_some([str(p.get("port") or p.get("name") or "*") for p in ports], "<unset>")


def slice_endpoints(endpoint_slice: Object, _now_s: float) -> str:
    endpoints = endpoint_slice.get("endpoints") or ()
    return format_some([address for e in endpoints for address in e["addresses"]], "<unset>")


def component_health(component: Object, _now_s: float) -> str:
    return "Healthy" if component["conditions"][0]["status"] == "True" else "Unhealthy"


def ready_replicas(deployment: Object, _now_s: float) -> str:
    return f"{status_of(deployment).get('readyReplicas', 0)}/{deployment['spec'].get('replicas', 0)}"


def controller(revision: Object, _now_s: float) -> str:
    owner = controller_of(revision)
    if owner is None:
        return NONE
    group = owner["apiVersion"].rpartition("/")[0]
    return f"{owner['kind'].lower()}{f'.{group}' if group else ''}/{owner['name']}"


def completions(job: Object, _now_s: float) -> str:
    spec, succeeded = job["spec"], status_of(job).get("succeeded", 0)
    if "completions" in spec:
        return f"{succeeded}/{spec['completions']}"
    parallelism = spec.get("parallelism", 0)
    return f"{succeeded}/1 of {parallelism}" if parallelism > 1 else f"{succeeded}/1"


def job_status(job: Object, _now_s: float) -> str:
    types = ("Complete", "Failed", "", "Suspended", "FailureTarget", "SuccessCriteriaMet")
    for type_ in types:
        if not type_ and job["metadata"].get("deletionTimestamp"):
            return "Terminating"
        if condition_status(job, type_) == "True":
            return type_
    return "Running"


def job_duration(job: Object, now_s: float) -> str:
    status = status_of(job)
    if not (started := status.get("startTime")):
        return ""
    ended = status.get("completionTime")
    return since(started, parse_time(ended) if ended else now_s)


def last_schedule(cron_job: Object, now_s: float) -> str:
    last = status_of(cron_job).get("lastScheduleTime")
    return since(last, now_s) if last else NONE


def job_selector(cron_job: Object) -> str:
    selector = cron_job["spec"]["jobTemplate"]["spec"].get("selector")
    return str(from_label_selector(selector)) if selector else NONE


def number(path: str) -> CellFunction:
    """Return the function for a cell with a number or a percentage, which may be missing or 0."""
    parent, name = path.split(".")
    return lambda obj, _now_s: str(obj[parent].get(name, "N/A"))


def first_seen(event: Object, now_s: float) -> str:
    return since(event.get("firstTimestamp") or event.get("eventTime"), now_s)


def last_seen(event: Object, now_s: float) -> str:
    series = event.get("series")
    last = series["lastObservedTime"] if series else event.get("lastTimestamp")
    return since(last, now_s) if last else first_seen(event, now_s)


def event_count(event: Object, _now_s: float) -> int:
    count: int = (event.get("series") or event).get("count") or 1
    return count


def event_object(event: Object, _now_s: float) -> str:
    involved = event["involvedObject"]
    return "/".join(filter(None, (involved.get("kind", "").lower(), involved.get("name"))))


def event_source(event: Object, _now_s: float) -> str:
    source = event.get("source") or {}
    component = source.get("component") or event.get("reportingComponent") or ""
    instance = source.get("host") or event.get("reportingInstance")
    return f"{component}, {instance}" if instance else component
