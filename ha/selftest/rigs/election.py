"""The rig of leader election: candidates compete for one Lease, while their requests fail or get lost.

Each candidate has its own server, which expects the requests of client-go's protocol in order and on time. A candidate
that exits is replaced.
"""

from __future__ import annotations

from functools import partial
from math import ceil, inf
from typing import NamedTuple

import orjson
import trio

from ha import http
from ha.concurrency import background
from ha.model.controlplane.candidate import CandidateConfig, run_candidate
from ha.model.kube.client import FencedError, KubeClient
from ha.model.kube.election import LostLeaseError
from ha.model.kube.kinds import CONFIG_MAP, LEASE, Object
from ha.model.kube.meta import micro_time
from ha.model.metrics import Metrics
from ha.selftest.rigs.base import INSTANT_S, Network, Rig
from ha.world import Address

_API_PORT, _HEALTH_PORT = 1, 2
_START_S, _START_RETRY_S, _JITTER = 4.0, 0.2, 2.2
_CANDIDATES, _LEASE_DURATIONS = 2, 12
_OK = http.Response(200, b"{}")


class _Request(NamedTuple):
    method: str
    body: Object
    responses: trio.MemorySendChannel[http.Response]


async def run_election(rig: Rig) -> None:
    retry_s = rig.random.uniform(0.5, 2.0)
    deadline_s = retry_s * rig.random.uniform(2.1, 3.9)
    config = CandidateConfig(
        name="rig",
        api_server=f"192.0.2.1:{_API_PORT}",
        port=_HEALTH_PORT,
        lease_duration_s=deadline_s + retry_s * rig.random.uniform(1.1, 2.5),
        lease_renew_deadline_s=deadline_s,
        lease_retry_period_s=retry_s,
        lease_renews_optimistically=rig.number % 2 == 0,
        client_timeout_s=retry_s * rig.random.uniform(0.3, 0.9),
    )
    lease: Object = {}

    async def restart(node: str) -> None:
        while True:
            await _Candidate(rig, config, lease, node).live()

    async with background(*(partial(restart, f"node-{i}") for i in range(_CANDIDATES))):
        await trio.sleep(_LEASE_DURATIONS * config.lease_duration_s)


class _Candidate:
    """One process. It is both the component that `run_candidate` runs, and the server that checks its requests."""

    def __init__(self, rig: Rig, config: CandidateConfig, lease: Object, node: str) -> None:
        self._rig, self._random, self._config, self._lease = rig, rig.random, config, lease
        self._net = Network()
        self._host = rig.host(node, self._net)
        self._sender, self._requests = trio.open_memory_channel[_Request](inf)
        self._identity = ""
        self._seen: Object = {}
        self._seen_s = self._renewed_s = -inf
        """When it first saw the current record, and when its last successful attempt began."""
        self._first_seen_s = self._elected_s = self._lost_s = inf
        self._is_started = self._is_running = self._is_leading = self._is_done = False
        self._failure_share = self._random.choice([0.1, 0.3, 0.5])
        self._scope = trio.CancelScope()

    async def live(self) -> None:
        """Run the process until it exits."""
        listener = await self._net.listen(_API_PORT)
        with self._scope:
            async with background(partial(http.serve, listener, self._handle), self._follow):
                try:
                    async with trio.open_nursery() as nursery:
                        await nursery.start(run_candidate, self._host, self._config, "rig", "rig", self._make)
                        self._is_started = True
                        await self._check_endpoints()
                except* LostLeaseError:
                    self._rig.require_at(self._lost_s, "a leader gives up")
                else:
                    self._rig.require(False, "a candidate ends without an error")

    # ---- the component

    def _make(self, client: KubeClient, _events: object) -> _Candidate:
        self._client = client
        return self

    async def run(self) -> None:
        self._is_running = True
        self._rig.require_at(self._first_seen_s, "the informers start")

    async def lead(self) -> None:
        """Write now and then. The client sends a write only while the Lease is certainly valid."""
        config, self._is_leading = self._config, True
        self._rig.require_at(self._elected_s, "a candidate begins to lead")
        for _ in range(self._random.randint(3, 12)):
            is_valid = trio.current_time() < self._renewed_s + config.lease_duration_s - config.lease_retry_period_s
            try:
                await self._client.create(CONFIG_MAP, {"metadata": {"name": "work"}}, "default")
                self._rig.require(is_valid, "a leader writes although its Lease may have expired")
            except FencedError:
                self._rig.require(not is_valid, "a leader with a valid Lease may not write")
            await trio.sleep(config.lease_retry_period_s * self._random.uniform(0.3, 1.5))
        self._is_done = True

    def add_metrics(self, metrics: Metrics) -> None:
        metrics.gauge("rig_work", 1)

    async def _check_endpoints(self) -> None:
        client = http.Client(self._net, Address("192.0.2.2", _HEALTH_PORT))
        for path, status in (("/healthz", 200), ("/missing", 404)):
            response = await client.request("GET", path, timeout_s=1.0)
            self._rig.require(response.status == status, f"{path} returns {response.status}")
        await trio.sleep(self._config.lease_retry_period_s * self._random.uniform(1, 2))
        text = (await client.request("GET", "/metrics", timeout_s=1.0)).body.decode()
        status_line = f'leader_election_master_status{{name="rig"}} {self._is_leading:d}'
        wanted = ["rig_work", *["rest_client_requests_total"] * bool(self._seen), *[status_line] * (not self._is_done)]
        for line in wanted:
            self._rig.require(line in text, f"the metrics lack {line}")

    # ---- the server

    async def _handle(self, request: http.Request) -> http.Response:
        if LEASE.plural not in request.path:
            return _OK
        self._rig.require(not self._is_done, "a leader renews its Lease after its work has ended")
        sender, responses = trio.open_memory_channel[http.Response](1)
        self._sender.send_nowait(_Request(request.method, orjson.loads(request.body or b"{}"), sender))
        return await responses.receive()

    async def _follow(self) -> None:
        """Expect a standby's attempts with jitter, and then a leader's renewals until one misses its deadline."""
        config, begun_s, period_s = self._config, trio.current_time(), 0.0
        while not await self._attempt(period_s, period_s * _JITTER):
            is_starting = not self._seen and trio.current_time() < begun_s + _START_S
            period_s = min(config.lease_retry_period_s, _START_RETRY_S if is_starting else inf)
        self._elected_s, pause_s = trio.current_time(), 0.0
        while True:
            self._lost_s = trio.current_time() + pause_s + config.lease_renew_deadline_s
            with trio.move_on_at(self._lost_s) as scope:
                while not await self._renew(pause_s):
                    since_s = self._renewal_begun_s if config.lease_renews_optimistically else trio.current_time()
                    pause_s = max(0.0, since_s + config.lease_retry_period_s - trio.current_time())
            if scope.cancelled_caught:
                await trio.sleep(INSTANT_S)
                self._rig.require(self._is_done, "a leader continues after its renew deadline")
                self._scope.cancel()
            self._rig.require(self._is_started and self._is_running and self._is_leading, "a leader does not work")
            pause_s = config.lease_retry_period_s

    async def _renew(self, pause_s: float) -> bool:
        self._renewal_begun_s = trio.current_time() + pause_s
        if self._config.lease_renews_optimistically and self._seen["spec"]["holderIdentity"] == self._identity:
            if await self._write(await self._receive("PUT", pause_s, pause_s), trio.current_time()):
                return True
            pause_s = 0.0
        return await self._attempt(pause_s, pause_s)

    async def _attempt(self, earliest_s: float, latest_s: float) -> bool:
        """Expect a read, and a write if the Lease is missing, its own, or has not changed for its duration."""
        request = await self._receive("GET", earliest_s, latest_s)
        begun_s, found = trio.current_time(), dict(self._lease)
        if not await self._respond(request, 200 if found else 404, found):
            return False
        if found:
            self._see(found)
            is_valid = trio.current_time() < self._seen_s + self._config.lease_duration_s
            if is_valid and found["spec"]["holderIdentity"] != self._identity:
                return False
        return await self._write(await self._receive("PUT" if found else "POST", 0.0, 0.0), begun_s)

    def _see(self, lease: Object) -> None:
        if lease != self._seen:
            self._seen, self._seen_s = lease, trio.current_time()
        self._first_seen_s = min(self._first_seen_s, self._seen_s)

    async def _receive(self, method: str, earliest_s: float, latest_s: float) -> _Request:
        begun_s = trio.current_time()
        with trio.move_on_after(latest_s + INSTANT_S):
            request = await self._requests.receive()
            early_s = begun_s + earliest_s - trio.current_time()
            self._rig.require(request.method == method, f"a candidate sends {request.method}, expected {method}")
            self._rig.require(early_s < INSTANT_S, f"a candidate sends {method} {early_s:.3f} s too early")
            await trio.lowlevel.checkpoint_if_cancelled()
            return request
        self._rig.require(self._is_done, f"a candidate does not send {method} within {latest_s:.3f} s")
        self._scope.cancel()
        return await self._requests.receive()

    async def _write(self, request: _Request, begun_s: float) -> bool:
        """Check and apply a write. Report whether the candidate learns that it succeeded."""
        old, spec, now = self._seen.get("spec", {}), request.body["spec"], micro_time(self._host.wall_clock())
        self._identity = self._identity or spec["holderIdentity"]
        is_renewal = old.get("holderIdentity") == self._identity
        expected = {
            "holderIdentity": self._identity,
            "leaseDurationSeconds": ceil(self._config.lease_duration_s),
            "acquireTime": old["acquireTime"] if is_renewal else now,
            "renewTime": now,
            "leaseTransitions": old["leaseTransitions"] + (not is_renewal) if old else 0,
        }
        version = request.body["metadata"].get("resourceVersion")
        self._rig.require(spec == expected, f"a candidate writes {spec}, expected {expected}")
        self._rig.require(version == _version(self._seen), "a candidate writes without the version that it has read")
        if version != _version(self._lease) or self._random.random() < self._failure_share / 2:
            await self._respond(request, 409 if version != _version(self._lease) else 503, {})
            return False
        metadata = request.body["metadata"] | {"resourceVersion": str(int(version or 0) + 1)}
        written = request.body | {"metadata": metadata}
        self._lease.update(written)
        if not await self._respond(request, 200, written):
            return False
        self._see(written)
        self._renewed_s = begun_s
        return True

    async def _respond(self, request: _Request, status: int, body: Object) -> bool:
        """Send the response, send an error, or let the request time out. Return whether the response was sent."""
        draw = self._random.random() / self._failure_share
        if draw < 0.4:
            await trio.sleep(self._config.client_timeout_s)
            return False
        await trio.sleep(self._config.client_timeout_s * self._random.uniform(0.01, 0.5))
        request.responses.send_nowait(
            http.Response(500, b"{}") if draw < 1 else http.Response(status, orjson.dumps(body))
        )
        return draw >= 1


def _version(lease: Object) -> str | None:
    return str(lease["metadata"]["resourceVersion"]) if lease else None
