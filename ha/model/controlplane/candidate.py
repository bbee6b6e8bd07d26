"""Leader election for components that run on every control-plane node but have one active instance.

The schedulers, controller-managers and cloud-controller-managers are candidates for one Lease each. The client sends
the writes of a candidate only while it holds the Lease. A candidate that loses the Lease exits, and its kubelet
restarts it.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Protocol

import msgspec
import trio

from ha import http
from ha.model.kube.client import KubeClient, add_client_metrics
from ha.model.kube.component_access import restricted
from ha.model.kube.election import LeaderElector
from ha.model.kube.events import EventRecorder
from ha.model.kube.http2.transport import kept_transport
from ha.model.metrics import Metrics
from ha.world import Address, Credentials, Host, with_tls


class CandidateConfig(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The Lease has the defaults of Kubernetes. `api_server` is the ``ip:port`` of the API server on the same node."""

    name: str
    api_server: str
    port: int
    tls: Credentials | None = None
    """For its port and for the API server. None: no TLS."""
    lease_duration_s: float = 15.0
    lease_renew_deadline_s: float = 10.0
    lease_retry_period_s: float = 2.0
    lease_renews_optimistically: bool = False
    """See `LeaderElector`."""
    client_timeout_s: float = 2.0
    """Requests for the Lease get at most half of the renew deadline, as in client-go."""
    read_idle_s: float | None = None
    """See `ha.model.kube.http2`. None: HTTP/1.1."""


class Candidate(Protocol):
    async def run(self) -> None:
        """Keep the informers up to date. On a standby instance, this may first wait for leadership."""
        ...

    async def lead(self) -> None:
        """Do the component's work. Runs only while this instance is active."""
        ...

    def add_metrics(self, metrics: Metrics) -> None:
        """Add the metrics of the component's work."""
        ...


async def run_candidate(
    host: Host,
    config: CandidateConfig,
    lease_name: str,
    event_source: str,
    make: Callable[[KubeClient, EventRecorder], Candidate],
    *,
    task_status: trio.TaskStatus[None],
) -> None:
    """Run until cancelled. Started when the health endpoint listens. Raises LostLeaseError."""
    net, server = with_tls(host.net, config.tls), Address.parse(config.api_server)
    transport = kept_transport(host.net, server, config.tls, config.read_idle_s)
    lease_client = KubeClient(
        net,
        server,
        user_agent=f"{lease_name}/leader-election",
        timeout_s=min(config.client_timeout_s, config.lease_renew_deadline_s / 2),
        transport=transport,
    )
    elector = LeaderElector(
        lease_client,
        lease_name,
        f"{host.node}_{host.random.getrandbits(64):016x}",
        host=host,
        lease_duration_s=config.lease_duration_s,
        renew_deadline_s=config.lease_renew_deadline_s,
        retry_period_s=config.lease_retry_period_s,
        renews_optimistically=config.lease_renews_optimistically,
    )
    client = KubeClient(
        net,
        server,
        user_agent=lease_name,
        timeout_s=config.client_timeout_s,
        may_write=elector.holds_lease,
        transport=transport,
    )
    events = EventRecorder(client, event_source, host=host)
    candidate = make(client, events)

    def measure() -> Metrics:
        metrics = Metrics()
        metrics.process(host)
        metrics.gauge("leader_election_master_status", elector.leading, name=lease_name)
        add_client_metrics(metrics, client, lease_client)
        candidate.add_metrics(metrics)
        return metrics

    async def start_informers() -> None:
        await elector.observed.wait()  # informer retries would slow down a starting API server
        nursery.start_soon(candidate.run)

    async with trio.open_nursery() as nursery:
        await nursery.start(_serve_health, host, config, measure)
        task_status.started()
        if transport is not None:
            nursery.start_soon(transport.run)
        nursery.start_soon(events.run)
        nursery.start_soon(start_informers)
        await elector.run(candidate.lead)


async def _serve_health(
    host: Host,
    config: CandidateConfig,
    measure: Callable[[], Metrics],
    *,
    task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED,
) -> None:
    async def handle(request: http.Request) -> http.Response:
        await trio.lowlevel.checkpoint()
        if request.path in ("/healthz", "/livez", "/readyz"):
            return http.Response(200, b"ok", "text/plain; charset=utf-8")
        if request.path == "/metrics":
            return measure().response()
        return http.Response(404, b"404 page not found\n", "text/plain; charset=utf-8")

    listener = await host.net.listen(config.port, tls=config.tls, allow_anonymous=True)
    await http.serve(listener, restricted(handle, config.tls), log=host.log, task_status=task_status)
