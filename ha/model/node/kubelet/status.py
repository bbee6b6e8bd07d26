"""Computes the status of a Pod from its containers. Pure.

The rules are those of k8s.io/kubernetes/pkg/kubelet, ``getPhase``, ``convertStatusToAPIStatus``,
``GeneratePodReadyCondition``.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from ha.model.kube.conditions import condition_status, with_condition
from ha.model.kube.kinds import Object
from ha.model.kube.meta import parse_time, timestamp
from ha.model.node.kubelet.pods import containers, ephemeral_containers, init_containers, is_sidecar
from ha.model.node.runtime import Container

STATUS_LISTS = ("containerStatuses", "initContainerStatuses", "ephemeralContainerStatuses")
"""The fields with the statuses of containers."""
EXPIRED = {
    "phase": "Failed",
    "reason": "DeadlineExceeded",
    "message": "Pod was active on the node longer than the specified deadline",
}
_OWNED = ("PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled")


@dataclass(frozen=True, slots=True)
class ContainerView:
    """The state of one container of a pod.

    `current` is the last attempt, `previous` the one before. `waiting` is the reason and message of a container that
    waits for its next start.
    """

    current: Container | None = None
    previous: Container | None = None
    waiting: tuple[str, str] | None = None
    ready: bool = False
    started: bool = False
    message: str = ""
    """The termination message of the last attempt that has ended."""


def pod_status(
    pod: Object,
    views: Mapping[str, ContainerView],
    before: Object,
    *,
    host_ip: str,
    pod_ip: str,
    wall_s: float,
    stopping: bool = False,
) -> Object:
    """The pod's status with the conditions that the kubelet owns. `before` is the last status.

    If `pod_ip` is empty, the pod keeps the address of the last status.
    """
    pod_ip = pod_ip or before.get("podIP") or ""
    now = timestamp(wall_s)
    listed, first, added = containers(pod), init_containers(pod), ephemeral_containers(pod)
    sidecars = [c for c in first if is_sidecar(c)]
    incomplete = [c["name"] for c in first if not is_initialized(c, views[c["name"]], before)]
    if any(not _never_ran(views[c["name"]]) or restart_count(before, c["name"]) is not None for c in listed):
        incomplete = []
    phase = before.get("phase")
    if phase not in ("Succeeded", "Failed"):
        if incomplete:
            phase = _init_phase(pod, incomplete[0], views[incomplete[0]], stopping=stopping)
        else:
            phase = _phase(pod, [views[c["name"]] for c in listed], stopping=stopping)
    unready = [c["name"] for c in [*sidecars, *listed] if not views[c["name"]].ready]
    conditions = [c for c in before.get("conditions") or [] if c.get("type") in _OWNED]
    if incomplete:
        waiting = ContainerView(waiting=("PodInitializing", ""))
        views = {name: waiting if view == ContainerView() else view for name, view in views.items()}
    for condition in _conditions(pod, phase, unready, incomplete):
        conditions = with_condition(conditions, condition, now)
    return {
        "phase": phase,
        "conditions": conditions,
        "hostIP": host_ip,
        "hostIPs": [{"ip": host_ip}],
        **({"podIP": pod_ip, "podIPs": [{"ip": pod_ip}]} if pod_ip else {}),
        "startTime": before.get("startTime") or now,
        **({"initContainerStatuses": [_init_status(c, views[c["name"]], before) for c in first]} if first else {}),
        "containerStatuses": [_container_status(c, views[c["name"]], before, stopping=stopping) for c in listed],
        **(
            {"ephemeralContainerStatuses": [_ephemeral_status(c, views[c["name"]], before) for c in added]}
            if added
            else {}
        ),
        **({"qosClass": before["qosClass"]} if "qosClass" in before else {}),  # the API server sets it, once
    }


def active_left_s(pod: Object, status: Object, wall_s: float) -> float:
    """Return what remains of ``activeDeadlineSeconds``."""
    limit_s, started = pod["spec"].get("activeDeadlineSeconds"), status.get("startTime")
    if limit_s is None:
        return float("inf")
    return float(limit_s) - (wall_s - parse_time(started) if started else 0.0)


def is_initialized(container: Object, view: ContainerView, status: Object) -> bool:
    """Whether the next container may start after this init container."""
    if is_sidecar(container):
        return view.started
    return has_succeeded(view.current, status, container["name"])


def has_succeeded(current: Container | None, status: Object, name: str) -> bool:
    """Whether an init container has succeeded. `current` is its last attempt, None if only its status is known."""
    if current is not None:
        return current.state == "exited" and current.exit_code == 0
    reported = _reported(status, name)
    ended = (reported.get("state") or {}).get("terminated") if reported is not None else None
    return ended is not None and ended.get("exitCode") == 0


def restart_count(status: Object, container: str) -> int | None:
    """The restart count of a container in a reported status. None: it never ran."""
    reported = _reported(status, container)
    return int(reported.get("restartCount") or 0) if reported is not None else None


def _reported(status: Object, container: str) -> Object | None:
    """The reported status of a container that has run."""
    statuses: list[Object] = [reported for name in STATUS_LISTS for reported in status.get(name) or []]
    return next((s for s in statuses if s.get("name") == container and s.get("containerID")), None)


def _init_phase(pod: Object, name: str, view: ContainerView, *, stopping: bool) -> str:
    """The phase of a pod whose init container has not succeeded, or not started if it is a sidecar."""
    if not stopping and any(c["name"] == name and is_sidecar(c) for c in init_containers(pod)):
        return "Pending"
    failed = view.current is not None and view.current.state == "exited" and view.current.exit_code != 0
    return "Failed" if stopping or (failed and pod["spec"].get("restartPolicy") == "Never") else "Pending"


def _phase(pod: Object, views: list[ContainerView], *, stopping: bool) -> str:
    policy = pod["spec"].get("restartPolicy") or "Always"
    ended = [v.current for v in views if v.current is not None and v.current.state == "exited"]
    if any(v.current is not None and v.current.state == "running" for v in views):
        return "Pending" if any(_never_ran(v) for v in views) else "Running"
    if any(_never_ran(v) for v in views) and not stopping:
        return "Pending"
    failed = any(c.exit_code != 0 for c in ended) or len(ended) < len(views)
    if stopping or policy == "Never" or (policy == "OnFailure" and not failed):
        return "Failed" if failed else "Succeeded"
    return "Running"


def _never_ran(view: ContainerView) -> bool:
    return view.current is None and view.previous is None


def _conditions(pod: Object, phase: str, unready: list[str], incomplete: list[str]) -> list[Object]:
    """The pod's conditions. `unready` are containers, `incomplete` are init containers."""
    if phase in ("Succeeded", "Failed"):
        reason: Object = {"reason": "PodCompleted" if phase == "Succeeded" else "PodFailed"}
    elif unready:
        reason = {
            "reason": "ContainersNotReady",
            "message": f"containers with unready status: [{' '.join(unready)}]",
        }
    else:
        reason = {}
    ready: Object = {"status": "False", **reason} if reason else {"status": "True"}
    initialized: Object = {"status": "True"}
    if incomplete:
        message = f"containers with incomplete status: [{' '.join(incomplete)}]"
        initialized = {"status": "False", "reason": "ContainersNotInitialized", "message": message}
    return [
        {"type": "PodReadyToStartContainers", "status": str(phase not in ("Succeeded", "Failed"))},
        {"type": "Initialized", **initialized},
        {"type": "Ready", **(ready if reason else _check_gates(pod))},
        {"type": "ContainersReady", **ready},
        {"type": "PodScheduled", "status": "True"},
    ]


def _check_gates(pod: Object) -> Object:
    """Return the condition Ready of a pod whose containers are ready."""
    for gate in pod["spec"].get("readinessGates") or ():
        if condition_status(pod, name := gate.get("conditionType", "")) != "True":
            message = f'the status of pod readiness gate "{name}" is not "True"'
            return {"status": "False", "reason": "ReadinessGatesNotReady", "message": message}
    return {"status": "True"}


def _init_status(container: Object, view: ContainerView, before: Object) -> Object:
    """The status of an init container, which is ready when it has succeeded. A sidecar counts as a container."""
    if is_sidecar(container):
        return _container_status(container, view, before, stopping=False)
    if view.current is None and has_succeeded(None, before, container["name"]):
        reported = _reported(before, container["name"])
        assert reported is not None, "it was reported"
        return reported
    status = _container_status(container, view, before, stopping=False)
    return {**status, "ready": has_succeeded(view.current, {}, container["name"])}


def _ephemeral_status(container: Object, view: ContainerView, before: Object) -> Object:
    if view.current is None and (reported := _reported(before, container["name"])) is not None:
        return _exited_unobserved(reported)
    return {**_container_status(container, view, before, stopping=False), "ready": False}


def _container_status(container: Object, view: ContainerView, before: Object, *, stopping: bool) -> Object:
    current = view.current
    reported = _reported(before, container["name"])
    if stopping and current is None and reported is not None:
        return _exited_unobserved(reported)
    status: Object = {
        "name": container["name"],
        "image": container.get("image", ""),
        "imageID": container.get("image", ""),
        "ready": view.ready,
        "started": view.started,
        "restartCount": 0,
        "state": {},
    }
    waiting = view.waiting
    if current is not None:
        status["restartCount"] = current.attempt
        status["containerID"] = f"ha://{current.id}"
    if current is not None and current.state == "running":
        status["state"] = {"running": {"startedAt": timestamp(current.started_at)}}
    elif waiting is not None or current is None:
        reason, message = waiting if waiting is not None else ("ContainerCreating", "")
        status["state"] = {"waiting": {"reason": reason, **({"message": message} if message else {})}}
        if current is not None:
            status["lastState"] = {"terminated": _terminated(current, view.message)}
    else:
        status["state"] = {"terminated": _terminated(current, view.message)}
    if "lastState" not in status and view.previous is not None:
        status["lastState"] = {
            "terminated": _terminated(view.previous, view.message if "running" in status["state"] else "")
        }
    status.setdefault("lastState", {})
    return status


def _exited_unobserved(reported: Object) -> Object:
    """The status of a container that is gone and whose exit was not observed."""
    if "terminated" in (reported.get("state") or {}):
        return reported
    message = "The container could not be located when the pod was terminated"
    ended = {"exitCode": 137, "reason": "ContainerStatusUnknown", "message": message}
    return {**reported, "ready": False, "started": False, "state": {"terminated": ended}}


def _terminated(container: Container, message: str) -> Object:
    terminated: Object = {
        "exitCode": container.exit_code,
        "reason": "Completed" if container.exit_code == 0 else "Error",
        "startedAt": timestamp(container.started_at),
        "finishedAt": timestamp(container.finished_at),
        "containerID": f"ha://{container.id}",
    }
    if message:
        terminated["message"] = message
    if container.signal:
        terminated["signal"] = container.signal
    return terminated
