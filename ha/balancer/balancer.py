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
from typing import Annotated, NoReturn

import msgspec
import trio
from msgspec import Meta

from ha import http, tcp
from ha.balancer.backends import Backend, CheckResult, Pool, State
from ha.balancer.statistics import statistics_handler
from ha.world import Address, Credentials, Host, Stream, with_tls

_RECHECK_S = 0.1
"""Delay before the next check of a backend whose last check disagrees with its state."""
_START_S = 4.0
"""How long a new balancer also rechecks backends that were never up. They may still be starting."""

_Positive = Annotated[float, Meta(gt=0)]
_Count = Annotated[int, Meta(ge=1)]


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Ports are on the node's own address. Times are seconds.

    The balancer checks each backend every `check_interval_s`. It checks sooner while results disagree with the
    backend's state (after 100 ms or a quarter of the interval), and at once after a failed connection. So it ejects a
    backend that stops responding within ``check_interval_s + fall * check_timeout_s``. A backend that is killed under
    load is ejected about 100 ms after it refused the first connection.
    """

    backends: dict[str, str]
    """Name to ``ip:port``."""
    port: int = 6443
    stats_port: int = 8404
    check_interval_s: _Positive = 1.0
    """From the start of one check to the start of the next."""
    check_timeout_s: _Positive = 1.0
    check_path: str = "/readyz"
    """A backend is up if this path returns 200."""
    live_path: str = "/livez"
    """A backend is degraded if only this path returns 200."""
    check_tls: Credentials | None = None
    """The certificate authority that health checks trust. Client connections pass through without being decrypted."""
    fall: _Count = 2
    """Number of consecutive worse check results that lower the state of a backend."""
    rise: _Count = 1
    """Number of consecutive better check results that raise it."""
    connect_timeout_s: _Positive = 1.0
    """How long to wait for a backend before trying another."""
    close_timeout_s: _Positive = 60.0
    """How long a client may keep a connection that the backend has closed."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Relay connections until cancelled. Raises OSError if a port is taken, ValueError if an address is malformed."""
    balancer = _Balancer(host, config)
    listener = await host.net.listen(config.port)
    async with listener:
        statistics = await host.net.listen(config.stats_port)
        async with trio.open_nursery() as nursery:
            handler = statistics_handler(balancer.pool, host)
            await nursery.start(partial(http.serve, statistics, handler, log=host.log, wall_clock=host.wall_clock))
            for backend in balancer.pool.backends:
                nursery.start_soon(balancer.keep_checking, backend)
            task_status.started()
            await tcp.accept_forever(
                listener, lambda stream: nursery.start_soon(balancer.serve_client, stream), host.log
            )


class _Balancer:
    def __init__(self, host: Host, config: Config) -> None:
        addresses = [(name, Address.parse(text)) for name, text in config.backends.items()]
        self.pool = Pool(addresses, fall=config.fall, rise=config.rise, at=host.wall_clock())
        self._host = host
        self._config = config
        self._scopes: dict[Backend, dict[trio.CancelScope, None]] = {b: {} for b in self.pool.backends}
        self._recheck = {b: trio.Event() for b in self.pool.backends}
        """By backend: set when it should be checked again at once."""

    # --- health

    async def keep_checking(self, backend: Backend) -> NoReturn:
        """Check one backend until cancelled."""
        net = with_tls(self._host.net, self._config.check_tls)
        client = http.Client(net, backend.address, headers={"user-agent": "ha-balancer"}, max_idle=0)
        interval_s = self._config.check_interval_s
        recheck_s = min(interval_s / 4, _RECHECK_S)
        start_ends_s = trio.current_time() + _START_S
        while True:
            started_s = trio.current_time()
            recheck = self._recheck[backend] = trio.Event()
            result = await _check(client, self._config)
            if result is not None:
                self._record_check(backend, result)
            is_settled = result is not None and result.state == backend.state
            await trio.sleep_until(started_s + recheck_s)
            if is_settled:
                is_starting = not backend.checks_ok and started_s < start_ends_s
                with trio.move_on_at(started_s + (min(interval_s, _RECHECK_S) if is_starting else interval_s)):
                    await recheck.wait()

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
        tried: list[Backend] = []
        while (backend := self.pool.choose(tried)) is not None:
            self.pool.retried += bool(tried)
            tried.append(backend)
            if await self._relay_through(backend, client):
                return
        self.pool.refused += 1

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
        self._scopes[backend][scope] = None
        try:
            yield
        finally:
            backend.sessions -= 1
            del self._scopes[backend][scope]

    async def _dial(self, backend: Backend) -> Stream | None:
        """Connect to a backend. A failure counts as a failed check and triggers the next one."""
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
        self._record(backend, CheckResult("down", reason))
        self._recheck[backend].set()
        return None


async def _check(client: http.Client, config: Config) -> CheckResult | None:
    """Check a backend with an HTTP request on a new connection, as a new client would make it.

    Takes at most twice `check_timeout_s`. Returns None if this node lacked file descriptors or ports, which proves
    nothing about the backend.
    """
    try:
        ready = await client.request("GET", config.check_path, timeout_s=config.check_timeout_s)
        if ready.status == 200:
            return CheckResult("up", f"{config.check_path} returned 200")
        live = await client.request("GET", config.live_path, timeout_s=config.check_timeout_s)
    except http.HttpError as error:
        if isinstance(error, http.ConnectError) and tcp.is_shortage(error.__cause__):
            return None
        return CheckResult("down", f"{type(error).__name__}: {error}")
    state: State = "degraded" if live.status == 200 else "down"
    return CheckResult(state, f"{config.check_path} returned {ready.status}, {config.live_path} {live.status}")
