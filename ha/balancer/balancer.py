"""The load balancer program: one task per backend that checks it, and one per client connection.

A client connection has one cancel scope for everything that it does with a backend, including the dial. Ejecting a
backend cancels the scopes that are registered with it. As long as no byte was relayed, the client notices nothing: the
balancer tries the next backend.
"""

from __future__ import annotations

import traceback
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from typing import NoReturn

import trio

from ha import http, tcp
from ha.balancer.backends import Backend, CheckResult, Pool
from ha.balancer.checks import check, check_client, wait_healthy
from ha.balancer.config import RETRIES, Config
from ha.balancer.statistics import statistics_handler
from ha.world import Address, Host, Stream

_RECHECK_S = 0.1
"""Delay before the next check of a backend whose last check disagrees with its state."""
_START_S = 4.0
"""How long a new balancer also rechecks backends that were never up. They may still be starting."""
_STARTED_FILE = "started"
_TURNAROUND_S = 1.0
"""HAProxy waits this long before it retries on the same backend."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Relay connections until cancelled. Raises OSError if a port is taken, ValueError if an address is malformed."""
    balancer = _Balancer(host, config)
    is_restart = config.upstream and await _record_start(host)
    listener = await host.net.listen(config.port, virtual=config.virtual)
    async with listener:
        statistics = await host.net.listen(config.stats_port, virtual=config.virtual)
        async with trio.open_nursery() as nursery:
            handler = statistics_handler(balancer.pool, host)
            await nursery.start(partial(http.serve, statistics, handler, log=host.log, wall_clock=host.wall_clock))
            for backend in balancer.pool.backends:
                if config.upstream:
                    nursery.start_soon(partial(balancer.check_as_haproxy, backend, is_restart=is_restart))
                else:
                    nursery.start_soon(balancer.keep_checking, backend)
            task_status.started()
            await tcp.accept_forever(
                listener, lambda stream: nursery.start_soon(balancer.serve_client, stream), host.log
            )


async def _record_start(host: Host) -> bool:
    """Return whether the balancer has run on this node before."""
    if _STARTED_FILE in host.disk.list(""):
        return True
    await host.disk.replace(_STARTED_FILE, b"")
    return False


class _Balancer:
    def __init__(self, host: Host, config: Config) -> None:
        addresses = [(name, Address.parse(text)) for name, text in config.backends.items()]
        self.pool = Pool(addresses, fall=config.fall, rise=config.rise, at=host.wall_clock(), upstream=config.upstream)
        self._host = host
        self._config = config
        self._scopes: dict[Backend, dict[trio.CancelScope, None]] = {b: {} for b in self.pool.backends}
        self._recheck = {b: trio.Event() for b in self.pool.backends}
        """By backend: set when it should be checked again at once."""

    # --- health

    async def keep_checking(self, backend: Backend) -> NoReturn:
        """Check one backend until cancelled."""
        client = check_client(self._host, backend.address, self._config)
        interval_s = self._config.check_interval_s
        recheck_s = min(interval_s / 4, _RECHECK_S)
        start_ends_s = trio.current_time() + _START_S
        while True:
            started_s = trio.current_time()
            recheck = self._recheck[backend] = trio.Event()
            result = await check(client, self._config)
            if result is not None:
                self._record_check(backend, result)
            is_settled = result is not None and result.state == backend.state
            await trio.sleep_until(started_s + recheck_s)
            if is_settled:
                is_starting = not backend.checks_ok and started_s < start_ends_s
                with trio.move_on_at(started_s + (min(interval_s, _RECHECK_S) if is_starting else interval_s)):
                    await recheck.wait()

    async def check_as_haproxy(self, backend: Backend, *, is_restart: bool) -> NoReturn:
        """Check one backend until cancelled, on the schedule of HAProxy (src/check.c).

        HAProxy starts with all backends up, and spreads their first checks over one interval.
        """
        config, backends = self._config, self.pool.backends
        client = check_client(self._host, backend.address, config)
        if is_restart:
            self.pool.presume_up(backend, self._host.wall_clock())
        else:
            self._record_check(backend, await wait_healthy(self._host, backend.address, config))
        await trio.sleep(config.check_interval_s * backends.index(backend) / len(backends))
        while True:
            if (result := await check(client, config)) is not None:
                self._record_check(backend, result)
            await trio.sleep(config.check_interval_s)

    def _record_check(self, backend: Backend, result: CheckResult) -> None:
        backend.last_check, backend.last_check_at = result, self._host.wall_clock()
        if result.state == "up":
            backend.checks_ok += 1
        else:
            backend.checks_failed += 1
        self._record(backend, result)

    def _record(self, backend: Backend, result: CheckResult) -> None:
        """Record a check result. Cuts the connections of the backends that it ejects."""
        transition = self.pool.record(backend, result, self._host.wall_clock())
        if transition is None:
            return
        self._host.log(
            "backend changed state",
            backend=backend.name,
            before=transition.before,
            after=transition.after,
            reason=transition.reason,
        )
        for ejected in self.pool.ejected():
            ejected.sessions_shut += len(self._scopes[ejected])
            for scope in list(self._scopes[ejected]):
                scope.cancel()

    # --- connections

    async def serve_client(self, client: Stream) -> None:
        """Serve one connection. Logs all errors, so that other connections continue."""
        try:
            await self._try_backends(client)
        except Exception:  # noqa: BLE001  (see above)
            self._host.log("connection failed", traceback=traceback.format_exc())
        finally:
            await trio.aclose_forcefully(client)

    async def _try_backends(self, client: Stream) -> None:
        if not await (self._redispatch(client) if self._config.upstream else self._try_all(client)):
            self.pool.refused += 1

    async def _redispatch(self, client: Stream) -> bool:
        """Retry as HAProxy does: on another backend, or after a pause on the only one. Returns whether it connected."""
        failed: list[Backend] = []
        for attempt in range(1 + RETRIES):
            backend = self.pool.choose(failed)
            if backend is None and failed:
                await trio.sleep(min(_TURNAROUND_S, self._config.connect_timeout_s))
                backend = self.pool.choose()
            if backend is None:
                break
            self.pool.retried += bool(attempt)
            if await self._relay_through(backend, client):
                return True
            failed = [backend]
        return False

    async def _try_all(self, client: Stream) -> bool:
        tried: list[Backend] = []
        while (backend := self.pool.choose(tried)) is not None:
            self.pool.retried += bool(tried)
            tried.append(backend)
            if await self._relay_through(backend, client):
                return True
        return False

    async def _relay_through(self, backend: Backend, client: Stream) -> bool:
        """Connect to a backend and relay until the connection ends. Returns False if it could not connect."""
        server = None
        with trio.CancelScope() as scope, self._session(backend, scope):
            server = await self._dial(backend)
            if server is not None:
                try:
                    if await tcp.relay(
                        self._host.net, client, server, backend, close_timeout_s=self._config.close_timeout_s
                    ):
                        self._recheck[backend].set()  # the backend ended the connection: it may be down
                finally:
                    await trio.aclose_forcefully(server)
        return server is not None

    @contextmanager
    def _session(self, backend: Backend, scope: trio.CancelScope) -> Iterator[None]:
        """Count a connection, from before the dial on, and cancel it if the backend is ejected."""
        backend.sessions += 1
        if not self._config.upstream:
            self._scopes[backend][scope] = None
        try:
            yield
        finally:
            backend.sessions -= 1
            self._scopes[backend].pop(scope, None)

    async def _dial(self, backend: Backend) -> Stream | None:
        """Connect to a backend. Without `upstream`, a failure counts as a failed check and triggers the next one."""
        try:
            with trio.fail_after(self._config.connect_timeout_s):
                server = await self._host.net.dial(backend.address)
        except trio.TooSlowError:
            reason = f"no connection within {self._config.connect_timeout_s} s"
        except OSError as error:
            if tcp.is_shortage(error):
                self._host.log("cannot connect", backend=backend.name, error=repr(error))
                return None
            reason = f"{type(error).__name__}: {error}"
        else:
            backend.sessions_total += 1
            return server
        backend.connects_failed += 1
        if not self._config.upstream:
            self._record(backend, CheckResult("down", reason))
            self._recheck[backend].set()
        return None
