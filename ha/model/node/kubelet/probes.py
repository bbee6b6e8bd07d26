"""Container probes.

Each probe runs as long as one attempt of its container. Its result changes after `successThreshold` or
`failureThreshold` equal responses in a row. Readiness and liveness probes start after the startup probe has succeeded.
A container without probes is ready as soon as it runs.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass

import msgspec
import trio

from ha.model.kube.kinds import Object
from ha.model.node.kubelet.container_handlers import Handler, HandlerError, parse_handler
from ha.world import Credentials, Host


@dataclass(slots=True)
class ProbeResults:
    """The current probe results of one attempt of a container."""

    started: bool = True
    ready: bool = True
    live: bool = True


@dataclass(frozen=True, slots=True)
class _Probe:
    kind: str
    handler: Handler
    process: str
    initial_delay_s: float
    period_s: float
    timeout_s: float
    success_threshold: int
    failure_threshold: int
    is_static: bool


def initial_results(container: Object) -> ProbeResults:
    """The results before the first response: live, but not started or ready if there is a probe for it.

    Raises AttributeError, KeyError, TypeError or ValueError if a probe is malformed.
    """
    startup, readiness, _ = (_parse(container, f"{kind}Probe") for kind in ("startup", "readiness", "liveness"))
    return ProbeResults(started=startup is None, ready=startup is None and readiness is None)


async def run_probes(
    host: Host,
    address: str,
    process: str,
    container: Object,
    results: ProbeResults,
    on_change: Callable[[], None],
    on_failure: Callable[[str], None],
    *,
    static_tls: Mapping[int, Credentials] | None = None,
) -> None:
    """Probe a container until cancelled. Updates `results` and calls `on_change`.

    `address` is that of its pod. `process` is its process on this node. `on_failure` gets the message of each failure.
    `static_tls`: the credentials by port, if it belongs to a static pod.
    """
    startup = _parse(container, "startupProbe", address, process, static_tls)
    readiness = _parse(container, "readinessProbe", address, process, static_tls)
    liveness = _parse(container, "livenessProbe", address, process, static_tls)

    def set_started(success: bool) -> None:  # noqa: FBT001  (a result)
        results.started, results.live = success, success
        results.ready = success and readiness is None
        on_change()

    def set_ready(success: bool) -> None:  # noqa: FBT001  (a result)
        results.ready = success
        on_change()

    def set_live(success: bool) -> None:  # noqa: FBT001  (a result)
        results.live = success
        on_change()

    if startup is not None:
        await _run_probe(host, startup, on_failure, set_started, result=None, once=True)
        if not results.live:
            return
    async with trio.open_nursery() as nursery:
        if readiness is not None:
            nursery.start_soon(_run_probe, host, readiness, on_failure, set_ready, False)
        if liveness is not None:
            nursery.start_soon(_run_probe, host, liveness, on_failure, set_live, True)


async def _run_probe(
    host: Host,
    probe: _Probe,
    on_failure: Callable[[str], None],
    report: Callable[[bool], None],
    result: bool | None,  # noqa: FBT001  (the initial result)
    once: bool = False,  # noqa: FBT001, FBT002  (passed by position to start_soon)
) -> None:
    """Probe periodically and report every change of the result. `once`: return after the first report."""
    await trio.sleep(probe.initial_delay_s)
    last, streak = None, 0
    while True:
        started_s = trio.current_time()
        success = await _attempt(host, probe, on_failure)
        streak = streak + 1 if success == last else 1
        last = success
        threshold = probe.success_threshold if success else probe.failure_threshold
        if success != result and streak >= threshold:
            result = success
            report(success)
            if once:
                return
        # A slow response must not delay the restart of a component, so there the period includes it, as upstream.
        await trio.sleep_until((started_s if probe.is_static else trio.current_time()) + probe.period_s)


async def _attempt(host: Host, probe: _Probe, on_failure: Callable[[str], None]) -> bool:
    """Probe a container once."""
    try:
        await probe.handler.run(host, probe.process, probe.timeout_s)
    except HandlerError as error:
        if probe.is_static:  # it has no Events
            host.log("probe failed", process=probe.process, probe=probe.kind, error=str(error))
        on_failure(f"{probe.kind} probe failed: {error}")
        return False
    return True


def _parse(
    container: Object,
    name: str,
    address: str = "",
    process: str = "",
    static_tls: Mapping[int, Credentials] | None = None,
) -> _Probe | None:
    """Read one probe of a container. None: it has no such probe."""
    probe: Object = container.get(name) or {}
    handler = parse_handler(probe, container, address)
    if handler is None:
        return None
    return _Probe(
        kind=name.removesuffix("Probe").title(),
        handler=msgspec.structs.replace(handler, tls=(static_tls or {}).get(handler.port)),
        is_static=static_tls is not None,
        process=process,
        initial_delay_s=_duration_s(probe.get("initialDelaySeconds") or 0),
        period_s=_duration_s(probe.get("periodSeconds") or 10),
        timeout_s=_duration_s(probe.get("timeoutSeconds") or 1),
        success_threshold=int(probe.get("successThreshold") or 1),
        failure_threshold=int(probe.get("failureThreshold") or 3),
    )


def _duration_s(value: float) -> float:
    if not float(value) >= 0:
        raise ValueError(f"not a duration: {value!r}")
    return float(value)
