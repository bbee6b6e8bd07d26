"""The pod worker: runs the containers of one pod and reports its status.

It is level-triggered. Each sync compares the manifest with the runtime and acts. Then the worker sleeps until something
changes (the manifest, an exit, a probe result, a deletion) or a back-off ends. It never waits for the API: the status
manager keeps the status until it can be reported.

The worker restarts containers by the pod's restart policy until the pod is deleted, vanishes from the API or has a
new static manifest. Then it stops the containers within the grace period, reports the last status and confirms the
deletion.
"""

from __future__ import annotations

from functools import partial
from typing import Literal

import trio

from ha.http import HttpError
from ha.model.kube.errors import ApiError
from ha.model.kube.events import EventRecorder
from ha.model.kube.kinds import POD, Object
from ha.model.kube.meta import object_key
from ha.model.kube.workqueue import Key
from ha.model.node.container.programs import is_stand_in
from ha.model.node.images import command_line
from ha.model.node.kubelet.config import Config
from ha.model.node.kubelet.container_handlers import HandlerError, parse_handler
from ha.model.node.kubelet.container_state import WAITING_REASONS, ContainerState, RestartBackoff
from ha.model.node.kubelet.inputs import (
    NO_COMMANDS,
    CreateToken,
    FindClaim,
    InputError,
    Inputs,
    Read,
    directory_of,
    has_files,
    token_paths,
)
from ha.model.node.kubelet.launch import COMMAND, STAND_IN, command_config, stand_in_of
from ha.model.node.kubelet.pods import (
    component_of,
    containers,
    daemon_of,
    ephemeral_containers,
    grace_period_s,
    has_commands,
    hooks_of,
    init_containers,
    is_sidecar,
    process_of,
    sandbox_of,
    should_restart,
)
from ha.model.node.kubelet.probes import ProbeResults, initial_results, run_probes
from ha.model.node.kubelet.service_names import ServiceNames, resolver_files
from ha.model.node.kubelet.status import (
    EXPIRED,
    ContainerView,
    active_left_s,
    is_initialized,
    pod_status,
    restart_count,
)
from ha.model.node.kubelet.status_manager import StatusManager
from ha.model.node.runtime import Container, ContainerConfig, ContainerStartError, ProcessRuntime
from ha.world import Host

_TOKEN_CHECK_S = 30.0
_START_RETRY_S = 1.0
"""Minimum delay before a container that failed to start is tried again."""
_HELD_RETRY_S = 0.02
"""The same for a container that a fault keeps down."""


class PodWorker:
    """Runs one pod. `is_static`: the pod comes from the kubelet's own manifests, not from the API."""

    def __init__(
        self,
        pod: Object,
        *,
        is_static: bool,
        host: Host,
        runtime: ProcessRuntime,
        status_manager: StatusManager | None,
        read: Read,
        events: EventRecorder | None,
        find_claim: FindClaim,
        names: ServiceNames | None,
        config: Config,
        create_token: CreateToken | None = None,
    ) -> None:
        self.pod = pod
        self.uid: str = pod["metadata"]["uid"]
        self.key: Key = object_key(pod)
        self.stopping = False
        self.ended = False
        self.is_static = is_static
        self._host = host
        self._runtime = runtime
        self._status_manager = status_manager
        self._read = read
        self._events = events
        self._find_claim = find_claim
        self._create_token = create_token
        self._names = names
        self._config = config
        self._confirm_deletion = False
        self._is_expired = False
        self._states: dict[str, ContainerState] = {}
        self._changed = trio.Event()
        self._last_status: Object = pod.get("status") or {}

    def update(self, pod: Object) -> None:
        """Accept a new version of the pod, which may be marked for deletion."""
        self.pod = pod
        if pod["metadata"].get("deletionTimestamp"):
            self._confirm_deletion = True
            self.stopping = True
        self.wake()

    def stop(self) -> None:
        """Stop a pod that no longer exists in the API, so that there is no deletion to confirm."""
        self.stopping = True
        self.wake()

    def wake(self) -> None:
        """Sync soon, because something changed."""
        self._changed.set()

    async def run(self) -> None:
        """Run the pod. Returns after it was stopped and cleaned up."""
        await self._runtime.run_pod_sandbox(sandbox_of(self.pod))
        async with trio.open_nursery() as nursery:
            if any(map(has_files, self.pod["spec"].get("volumes") or [])):
                nursery.start_soon(self._update_files)
            while True:
                self._changed = trio.Event()
                if self.stopping:
                    break
                next_sync_s = await self._sync(nursery)
                with trio.move_on_at(next_sync_s):
                    await self._changed.wait()
            nursery.cancel_scope.cancel()
        await self._stop_containers()
        if self._confirm_deletion:
            self._report_status()
            if self._status_manager is not None:
                self._status_manager.confirm_deletion(self.pod)
        await self._runtime.remove_pod_sandbox(self.uid)
        try:
            self._host.disk.remove(directory_of(self.uid))
        except OSError as error:
            self._host.log("volumes not removed", pod=self.pod["metadata"]["name"], error=str(error))
        self.ended = True

    def status(self) -> Object:
        """The current status of the pod."""
        every = [*init_containers(self.pod), *containers(self.pod), *ephemeral_containers(self.pod)]
        views = {c["name"]: self._view(c) for c in every}
        self._last_status = pod_status(
            self.pod,
            views,
            self._last_status,
            host_ip=self._host.address,
            pod_ip=self._runtime.pod_sandbox_ip(self.uid),
            wall_s=self._host.wall_clock(),
            stopping=self.stopping or self._is_expired,
        ) | (EXPIRED if self._is_expired else {})
        return self._last_status

    def _report_status(self) -> None:
        status = self.status()
        if self._status_manager is not None:
            self._status_manager.report(self.pod, status)

    # --- syncing

    async def _sync(self, nursery: trio.Nursery) -> float:
        """Act on every container. Returns the latest time of the next sync."""
        if self._last_status.get("phase") in ("Succeeded", "Failed"):
            return float("inf")  # finished, perhaps before this kubelet started
        if (left_s := active_left_s(self.pod, self._last_status, self._host.wall_clock())) <= 0:
            await self._stop_containers()
            self._is_expired = True
            self._report_status()
            return float("inf")
        next_sync_s = trio.current_time() + left_s
        for container in self._due_containers():
            state = self._states.get(container["name"])
            if state is None:
                state = self._states[container["name"]] = self._new_state(container["name"])
            current, _ = self._last_attempts(container["name"])
            if current is not None and current.state == "running":
                await self._sync_running(container, state, current, nursery)
            else:
                next_sync_s = min(next_sync_s, await self._sync_stopped(container, state, current, nursery))
        if (sidecars := self._running_sidecars()) and self._has_completed():
            await self._stop_all(sidecars, trio.current_time() + grace_period_s(self.pod))
        self._report_status()
        return next_sync_s

    def _due_containers(self) -> list[Object]:
        """The containers that run now, or that start next."""
        pending = self._pending_init_container()
        if pending is None:
            sidecars = [] if self._has_completed() else self._sidecars()
            return [*sidecars, *containers(self.pod), *ephemeral_containers(self.pod)]
        first = init_containers(self.pod)
        return [*(c for c in first[: first.index(pending)] if is_sidecar(c)), pending]

    def _pending_init_container(self) -> Object | None:
        """The next init container that must succeed, or start if it is a sidecar."""
        names = [c["name"] for c in containers(self.pod)]
        if any(self._attempts(name) or restart_count(self._last_status, name) is not None for name in names):
            return None
        for container in init_containers(self.pod):
            if not is_initialized(container, self._view(container), self._last_status):
                return container
        return None

    def _sidecars(self) -> list[Object]:
        return [c for c in init_containers(self.pod) if is_sidecar(c)]

    def _running_sidecars(self) -> list[Container]:
        attempts = [attempt for c in self._sidecars() for attempt in self._attempts(c["name"])]
        return [attempt for attempt in attempts if attempt.state == "running"]

    def _has_completed(self) -> bool:
        """Whether all containers except sidecars have ended and will not restart."""
        last = [self._last_attempts(c["name"])[0] for c in containers(self.pod)]
        return all(c is not None and c.state == "exited" and not should_restart(self.pod, c) for c in last)

    def _new_state(self, name: str) -> ContainerState:
        backoff = RestartBackoff(self._config.container_backoff_s, self._config.container_backoff_max_s)
        restarts = restart_count(self._last_status, name)
        return ContainerState(backoff, first_attempt=0 if restarts is None else restarts + 1)

    async def _sync_running(
        self, container: Object, state: ContainerState, current: Container, nursery: trio.Nursery
    ) -> None:
        """Probe a running container. Stop it when its liveness probe failed or its image changed."""
        if state.probed_id != current.id:
            self._stop_probes(state)
            state.probe_results = initial_results(container)
            if state.awaits_hook:
                state.probe_results.started = state.probe_results.ready = False
            state.probed_id = current.id
            state.probe_scope = trio.CancelScope()
            nursery.start_soon(self._observe, container, current, state, state.probe_results, state.probe_scope)
        is_outdated = state.image not in ("", container.get("image"))
        if is_outdated or (state.probe_results is not None and not state.probe_results.live):
            why = "definition changed" if is_outdated else "failed liveness probe"
            self._host.log("restarting container", container=current.id, reason=why)
            self._record("Killing", f"Container {current.name} {why}, will be restarted", container=container)
            self._stop_probes(state)
            await self._stop_container(current, trio.current_time() + grace_period_s(self.pod))
            self.wake()

    async def _sync_stopped(
        self, container: Object, state: ContainerState, current: Container | None, nursery: trio.Nursery
    ) -> float:
        """Start a container if it is due. Returns when to sync again: infinity if it needs no further start."""
        self._stop_probes(state)
        due_s = state.retry_at_s
        if current is not None:
            state.message = self._inputs().read_message(container, current)
            if not should_restart(self.pod, current):
                return float("inf")
            if self._host.processes.is_held_down(current.process):
                state.backoff.reset(current.id)
            if state.backoff.record_exit(current.id, current.finished_s - current.started_s) and state.backoff.delay_s:
                self._warn("BackOff", f"Back-off restarting failed container {container['name']}")
            due_s = max(due_s, current.finished_s + state.backoff.delay_s)
        if trio.current_time() < due_s:
            return due_s
        attempt = state.first_attempt if current is None else current.attempt + 1
        if not await self._start(container, state, attempt):
            return state.retry_at_s
        started, _ = self._last_attempts(container["name"])
        if started is not None and started.state == "running":
            await self._sync_running(container, state, started, nursery)
            return float("inf")
        return trio.current_time()

    async def _start(self, container: Object, state: ContainerState, attempt: int) -> bool:
        """Start a container. Returns whether it started."""
        try:
            process = process_of(self.pod, container, is_static=self.is_static)
            component = component_of(container, self._config, is_static=self.is_static)
            if daemon := daemon_of(self.pod, container, self._config):
                process, component = daemon.process, (daemon.program, daemon.config.encode())
            launch = component or stand_in_of(self.pod, container, self._config)
            program, config = launch or (COMMAND, await self._container_config(container))
            initial_results(container)  # fails for malformed probes
            hooks = [parse_handler(hook, container, "") for hook in hooks_of(container)]  # fails for malformed hooks
        except tuple(WAITING_REASONS) as error:
            reason = next(reason for type_, reason in WAITING_REASONS.items() if isinstance(error, type_))
            return self._start_failed(state, reason, str(error))
        except (AttributeError, KeyError, TypeError, ValueError) as error:
            return self._start_failed(state, "CreateContainerConfigError", f"malformed container: {error!r}")
        if self._host.processes.is_held_down(process):
            state.start_error = ("Stopped", "a fault keeps this container down")
            state.retry_at_s = trio.current_time() + _HELD_RETRY_S
            return False
        try:
            started = await self._runtime.run_container(
                self.uid, ContainerConfig(container["name"], attempt, process, program, config)
            )
        except ContainerStartError as error:
            return self._start_failed(state, "CreateContainerError", str(error))
        state.start_error, state.retry_at_s = None, 0.0
        state.awaits_hook, state.image = hooks[0] is not None, container["image"]
        if component is None:
            image = f'Container image "{container["image"]}"'
            if program == STAND_IN:
                self._record("StandIn", f"{image} is unknown: a stand-in runs in its place", container=container)
            else:
                self._record("Pulled", f"{image} already present on machine", container=container)
            self._record("Created", f"Created container: {container['name']}", container=container)
            self._record("Started", f"Started container {container['name']}", container=container)
        for older in self._attempts(container["name"])[:-2]:
            await self._runtime.remove_container(older.id)
        self._host.log("container started", pod=self.pod["metadata"]["name"], container=started.id)
        return True

    async def _container_config(self, container: Object) -> bytes:
        """The configuration of `ha.model.node.container`. Raises what `_start` reports."""
        argv = command_line(container.get("image") or "", container.get("command"), container.get("args"))
        if not self._config.run_commands and (has_commands(container) or not is_stand_in(argv)):
            raise InputError(NO_COMMANDS)
        pod_ip = self._runtime.assign_address(self.uid)
        inputs, files = self._inputs(), resolver_files(self.pod, pod_ip, self._host.address)
        services = {} if self._names is None else await self._names.environment(self.pod)
        return await command_config(self.pod, container, argv, inputs, services, files)

    def _inputs(self) -> Inputs:
        ip = self._runtime.pod_sandbox_ip(self.uid)
        return Inputs(
            self.pod, self._read, self._find_claim, host=self._host, pod_ip=ip, create_token=self._create_token
        )

    async def _update_files(self) -> None:
        only_tokens = all(map(token_paths, filter(has_files, self.pod["spec"]["volumes"])))
        while self._last_status.get("phase") not in ("Succeeded", "Failed"):
            try:
                await self._inputs().update_files()
            except (ApiError, HttpError, InputError, OSError, KeyError, ValueError) as error:
                self._host.log("volumes not updated, retrying", pod=self.pod["metadata"]["name"], error=str(error))
            await trio.sleep(_TOKEN_CHECK_S if only_tokens else self._config.node_status_update_s)

    def _start_failed(self, state: ContainerState, reason: str, message: str) -> bool:
        if state.start_error != (reason, message):
            self._warn("FailedMount" if reason == "ContainerCreating" else "Failed", f"{reason}: {message}")
        state.start_error = reason, message
        state.retry_at_s = trio.current_time() + _START_RETRY_S
        self._host.log("container not started", pod=self.pod["metadata"]["name"], error=message)
        return False

    def _warn(self, reason: str, message: str) -> None:
        self._record(reason, message, type="Warning")

    def _record(
        self,
        reason: str,
        message: str,
        type: Literal["Normal", "Warning"] = "Normal",  # noqa: A002
        container: Object | None = None,
    ) -> None:
        """Record an Event, which ``kubectl describe pod`` prints.

        Components start and stop without Events, because an experiment has thousands of them.
        """
        if self._events is not None and not self.is_static:
            fields = (f for f in ("containers", "initContainers") if container in (self.pod["spec"].get(f) or ()))
            path = f"spec.{next(fields, 'ephemeralContainers')}{{{container['name']}}}" if container else ""
            self._events.record(POD, self.pod, reason, message, type=type, field_path=path)

    async def _observe(
        self,
        container: Object,
        current: Container,
        state: ContainerState,
        results: ProbeResults,
        scope: trio.CancelScope,
    ) -> None:
        """Run the hook ``postStart`` of a new container, then its probes. A container whose hook fails is restarted."""
        with scope:  # may be cancelled already, when the container ended as it started
            if state.awaits_hook:
                if not await self._run_hook("postStart", container, current, float("inf")):
                    results.live = False
                    self.wake()
                    return
                state.awaits_hook = False
                initial = initial_results(container)
                results.started, results.ready = initial.started, initial.ready
                self.wake()
            address, tls = self._runtime.pod_sandbox_ip(self.uid), self._config.probe_tls if self.is_static else None
            warn = partial(self._record, "Unhealthy", type="Warning", container=container)
            await run_probes(self._host, address, current.process, container, results, self.wake, warn, static_tls=tls)

    async def _run_hook(self, name: str, container: Object, current: Container, timeout_s: float) -> bool:
        """Run a lifecycle hook, if the container has it. Returns whether it succeeded."""
        hook = (container.get("lifecycle") or {}).get(name) or {}
        handler = parse_handler(hook, container, self._runtime.pod_sandbox_ip(self.uid))
        if handler is None:
            return True
        try:
            await handler.run(self._host, current.process, timeout_s)
        except HandlerError as error:
            self._warn(f"Failed{name[0].upper()}{name[1:]}Hook", f"{name} hook of {container['name']}: {error}")
            return False
        return True

    def _stop_probes(self, state: ContainerState) -> None:
        if state.probe_scope is not None:
            state.probe_scope.cancel()
        state.probe_scope, state.probe_results, state.probed_id = None, None, ""

    async def _stop_containers(self) -> None:
        """Stop the containers, and then the sidecars. Both together take at most the grace period."""
        deadline_s = trio.current_time() + grace_period_s(self.pod)
        for state in self._states.values():
            self._stop_probes(state)
        sidecars = self._running_sidecars()
        running = [c for c in self._runtime.list_containers(self.uid) if c.state == "running"]
        await self._stop_all([c for c in running if c not in sidecars], deadline_s)
        await self._stop_all(sidecars, deadline_s)

    async def _stop_all(self, stopped: list[Container], deadline_s: float) -> None:
        async with trio.open_nursery() as nursery:
            for container in stopped:
                nursery.start_soon(self._stop_container, container, deadline_s)

    async def _stop_container(self, container: Container, deadline_s: float) -> None:
        """Run the hook ``preStop``, then terminate the container. Kill what still runs at the deadline."""
        every = [*init_containers(self.pod), *containers(self.pod)]
        if (declared := next((c for c in every if c["name"] == container.name), None)) is not None:
            if declared.get("image") not in self._config.images:
                self._record("Killing", f"Stopping container {container.name}")
            await self._run_hook("preStop", declared, container, max(deadline_s - trio.current_time(), 0.0))
        await self._runtime.stop_container(container.id, max(deadline_s - trio.current_time(), 0.0))

    # --- status

    def _view(self, container: Object) -> ContainerView:
        name = container["name"]
        current, previous = self._last_attempts(name)
        state = self._states.get(name)
        running = current is not None and current.state == "running"
        results = state.probe_results if state is not None else None
        return ContainerView(
            current=current,
            previous=previous,
            waiting=None if running or state is None else self._waiting_reason(state, current, name),
            ready=running and results is not None and results.ready,
            started=running and results is not None and results.started,
            message=state.message if state is not None else "",
        )

    def waiting_reason(self, name: str) -> str:
        """Why a container has not started."""
        state = self._states.get(name)
        if state is not None and state.start_error is not None:
            return state.start_error[0]
        return "PodInitializing" if self._pending_init_container() is not None else "ContainerCreating"

    def _waiting_reason(self, state: ContainerState, current: Container | None, name: str) -> tuple[str, str] | None:
        """Reason and message of a container that waits for its next start. None: it does not wait."""
        if state.start_error is not None:
            return state.start_error
        if self.stopping or self._is_expired or current is None or not should_restart(self.pod, current):
            return None
        pod = self.pod["metadata"]["name"]
        return (
            "CrashLoopBackOff",
            f"back-off {state.backoff.delay_s:g}s restarting failed container={name} pod={pod}",
        )

    def _attempts(self, name: str) -> list[Container]:
        return [c for c in self._runtime.list_containers(self.uid) if c.name == name]

    def _last_attempts(self, name: str) -> tuple[Container | None, Container | None]:
        """The last attempt of a container, and the one before."""
        found = self._attempts(name)
        return (found[-1] if found else None), (found[-2] if len(found) > 1 else None)
