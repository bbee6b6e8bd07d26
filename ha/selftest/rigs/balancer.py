"""The rig of the load balancer: backends change their health at random, while clients connect and hang up.

A random delay precedes every event, even the end of a timeout. So no two events coincide, and their order is known.
"""

from __future__ import annotations

import errno
from collections.abc import Awaitable, Callable, Mapping
from contextvars import ContextVar
from functools import partial
from math import inf
from typing import Literal, TypeAlias

import msgspec
import trio

from ha import http
from ha.concurrency import background
from ha.model import balancer
from ha.model.balancer import Config, State, Statistics
from ha.model.balancer.config import handshake_timeout_s
from ha.selftest.rigs.balancer_model import BalancerModel, Server, Session
from ha.selftest.rigs.base import End, Network, Port, Rig
from ha.world import Address, Credentials, Stream

_Health: TypeAlias = Literal["ready", "unready", "broken", "frozen", "refusing", "silent", "no ports"]
"""Frozen: it accepts connections, but never responds. No ports: the load balancer's own node cannot dial."""
_WEIGHTS: Mapping[_Health, int] = {
    "ready": 6,
    "unready": 2,
    "broken": 1,
    "frozen": 1,
    "refusing": 3,
    "silent": 1,
    "no ports": 1,
}
_STEPS = 40
_CLIENT: ContextVar[End | None] = ContextVar("client", default=None)
"""The connection that the current task serves. Tasks inherit it from the one that accepted the connection."""


async def run_balancer(rig: Rig) -> None:
    """Run a load balancer twice on one node."""
    random = rig.random
    config = Config(
        upstream=rig.number % 2 == 0,
        backends={f"backend-{i}": f"192.0.2.1:{i}" for i in range(1, 2 + (2, 2, 1, 1, 0, 2, 3, 1)[rig.number % 8])},
        check_tls=Credentials("rig") if rig.number % 4 < 2 else None,
        check_interval_s=random.uniform(0.3, 1.0),
        check_timeout_s=random.uniform(0.9, 1.5),
        connect_timeout_s=random.uniform(0.3, 1.2),
        fall=(3, 2, 2, 3, 1)[rig.number % 5],
        rise=(2, 1, 3)[rig.number % 3],
    )
    net = _Neighbours(rig, config)
    host = rig.host("load-balancer", net)
    for is_restart in (False, True):
        async with background() as nursery:
            await nursery.start(balancer.serve, host, config)
            await net.play(nursery, is_restart=is_restart)


class _Front(Port):
    async def accept(self) -> End:
        end = await super().accept()
        _CLIENT.set(end)
        return end


class _Neighbours(Network):
    """The clients and the backends."""

    def __init__(self, rig: Rig, config: Config) -> None:
        super().__init__()
        self._rig, self._random, self._config = rig, rig.random, config
        self._model = BalancerModel(rig, config, is_restart=False)
        self._is_playing = False
        self._begun = trio.Event()
        self._health: dict[str, _Health] = {}
        self._sessions: dict[End, Session] = {}
        self._backend_ends: dict[Session, End] = {}
        self._unready: set[Server] = set()
        """The backends whose check continues with the second request."""

    async def play(self, nursery: trio.Nursery, *, is_restart: bool) -> None:
        self._model = BalancerModel(self._rig, self._config, is_restart=is_restart)
        self._nursery, self._is_playing = nursery, True
        self._health = {name: self._draw_health() for name in self._config.backends}
        self._begun.set()
        client = http.Client(self, Address("192.0.2.2", self._config.stats_port))
        for step in range(_STEPS):
            await trio.sleep(self._config.check_interval_s * self._random.random() ** 2)
            if self._random.random() < 0.6:
                nursery.start_soon(self._use_connection)
            else:
                self._health[self._random.choice(list(self._health))] = self._draw_health()
            if step % 4 == 3:
                await self._delay()
                response = await client.request("GET", "/stats", timeout_s=1.0)
                self._model.audit(msgspec.json.decode(response.body, type=Statistics))
        self._is_playing, self._begun = False, trio.Event()

    def _draw_health(self) -> _Health:
        return self._random.choices(list(_WEIGHTS), list(_WEIGHTS.values()))[0]

    async def _delay(self) -> None:
        with trio.CancelScope(shield=True):
            await trio.sleep(self._random.uniform(0.0001, 0.001))

    async def listen(self, port: int, **_: object) -> Port:
        self.ports[port] = _Front() if port == self._config.port else Port()
        return self.ports[port]

    async def dial(self, address: Address, **_: object) -> Stream:
        if address.port == self._config.stats_port:
            return await super().dial(address)
        if not self._is_playing:
            await self._begun.wait()
        server, client = self._model.servers[address.port - 1], _CLIENT.get()
        return await (self._dial_for_client(self._sessions[client], server) if client else self._dial_for_check(server))

    async def _connect(self, health: _Health) -> End:
        await trio.sleep(inf if health == "silent" else self._random.uniform(0.001, 0.01))
        if health in ("refusing", "no ports"):
            raise OSError(errno.ECONNREFUSED if health == "refusing" else errno.EADDRNOTAVAIL, health)
        return End()

    # ---- clients

    async def _use_connection(self) -> None:
        """Connect, send some bytes, and after a while hang up at either end."""
        model, client = self._model, self.ports[self._config.port].connect()
        session = self._sessions[client.other] = model.accept()
        client.other.on_close = partial(self._close, session)
        await client.send_all(b"request")
        await trio.sleep(self._random.uniform(0.02, 3.0))
        if (backend := self._backend_ends.get(session)) is None or client.other.is_closed or session.is_ejected:
            return
        self._rig.require(backend.is_readable() and await backend.receive_some() == b"request", "a request is lost")
        await backend.send_all(b"response")
        self._rig.require(await client.receive_some() == b"response", "a response is lost")
        by_server = self._random.random() < 0.4
        first, second = (backend, client) if by_server else (client, backend)
        model.hang_up(session, by_server=by_server)
        first.close()
        await second.receive_some()
        second.close()

    def _close(self, session: Session) -> None:
        if self._is_playing:
            self._model.close(session)
            backend = self._backend_ends.pop(session, None)
            self._rig.require(backend is None or backend.other.is_closed, "a connection to a backend is leaked")

    async def _dial_for_client(self, session: Session, server: Server) -> End:
        model, health, begun_s = self._model, self._health[server.name], trio.current_time()
        model.dial(session, server)
        try:
            end = await self._connect(health)
        except OSError:
            model.fail(session, server, is_at_fault=health != "no ports")
            raise
        except trio.Cancelled:
            if self._is_playing:
                due_s = session.due_s if session.is_ejected else begun_s + self._config.connect_timeout_s
                self._rig.require_at(due_s, "an attempt to connect ends")
                session.due_s = inf
                await self._delay()
                model.fail(session, server, is_at_fault=not session.is_ejected)
            raise
        model.connect(session, server)
        self._backend_ends[session] = end.other
        return end

    # ---- checks

    async def _dial_for_check(self, server: Server) -> End:
        config, health, begun_s = self._config, self._health[server.name], trio.current_time()
        is_second = server in self._unready
        self._unready.discard(server)
        if not is_second:
            self._model.begin_check(server)
        has_handshake = config.upstream and (config.check_tls is not None or health == "silent")
        due_s = begun_s + (
            min(config.check_timeout_s, handshake_timeout_s(config)) if has_handshake else config.check_timeout_s
        )
        time_out = partial(self._time_out, server, due_s)
        try:
            await self._connect(health)
        except OSError:
            self._model.end_check(server, None if health == "no ports" else "down")
            raise
        except trio.Cancelled:
            await time_out()
            raise
        end = _CheckEnd()
        if health == "frozen":
            end.on_cancel = time_out
            return end
        is_ok = health == "ready" or (health == "unready" and is_second)
        end.feed(b"HTTP/1.1 %b\r\ncontent-length: 0\r\n\r\n" % (b"200 OK" if is_ok else b"503 Service Unavailable"))
        if is_ok or is_second or config.upstream:
            result: State = "down" if not is_ok else "degraded" if is_second else "up"
            self._model.end_check(server, result)
        else:
            self._unready.add(server)
        return end

    async def _time_out(self, server: Server, due_s: float) -> None:
        if self._is_playing:
            model = self._model
            self._rig.require_at(due_s, "a check gives up")
            await self._delay()
            model.end_check(server, "down")


class _CheckEnd(End):
    on_cancel: Callable[[], Awaitable[None]] = staticmethod(trio.lowlevel.cancel_shielded_checkpoint)

    async def receive_some(self, max_bytes: int | None = None) -> bytes:
        try:
            return await super().receive_some(max_bytes)
        except trio.Cancelled:
            await self.on_cancel()
            raise
