"""A model of `ha.model.balancer`, as its clients and backends see it. The rig reports each event as it happens."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from math import inf

import trio

from ha.model.balancer import Config, State, Statistics
from ha.selftest.rigs.base import INSTANT_S, Rig

_rank = ("down", "degraded", "up").index
_SOON_S, _START_S, _TURNAROUND_S = 0.1, 4.0, 1.0
_TRANSITIONS_KEPT = 100
_COUNTERS = ("checks_ok", "checks_failed", "connects_failed", "sessions_total", "sessions_shut")


@dataclass(eq=False)
class Server:
    """A backend. `state` is None until its first check."""

    name: str
    check_due_s: float
    state: State | None = None
    results: list[State] = field(default_factory=list)
    """The results of its checks since its state last changed."""
    check_begun_s: float = -inf
    is_suspect: bool = False
    """Whether it has failed or closed a connection since the last check began."""
    counts: Counter[str] = field(default_factory=Counter)

    @property
    def rank(self) -> int:
        return _rank(self.state or "down")


@dataclass(eq=False)
class Session:
    """A client connection. `due_s`: when the load balancer must connect it, or close it."""

    due_s: float
    server: Server | None = None
    attempts: int = 0
    avoided: list[Server] = field(default_factory=list)
    is_connected: bool = False
    is_ejected: bool = False


class BalancerModel:
    """One run of a load balancer, which starts now."""

    def __init__(self, rig: Rig, config: Config, *, is_restart: bool) -> None:
        self._rig, self._config = rig, config
        self._begun_s = trio.current_time()
        self.servers = [Server(name, self._begun_s) for name in config.backends]
        self._turns = list(self.servers)
        self._sessions: list[Session] = []
        self._transitions: list[tuple[str, State]] = []
        self._refused = self._retried = 0
        for server in self.servers if config.upstream and is_restart else ():
            self._record(server, "up")
            server.results = ["down"] * config.fall  # so one more failure is enough
            server.check_due_s += self._stagger_s(server)

    # ---- health

    def begin_check(self, server: Server) -> None:
        self._rig.require_at(server.check_due_s, "a check begins")
        server.check_begun_s, server.check_due_s, server.is_suspect = trio.current_time(), inf, False

    def end_check(self, server: Server, result: State | None) -> None:
        """Record the result of a check. It is None if the load balancer's own node could not dial."""
        config, now_s = self._config, trio.current_time()
        is_awaited = config.upstream and server.state is None
        if is_awaited and result != "up":
            server.check_due_s = now_s + _SOON_S
            return
        if result is not None:
            server.counts["checks_ok" if result == "up" else "checks_failed"] += 1
            self._record(server, result)
        if config.upstream:
            server.check_due_s = now_s + (self._stagger_s(server) if is_awaited else config.check_interval_s)
            return
        is_starting = not server.counts["checks_ok"] and server.check_begun_s < self._begun_s + _START_S
        interval_s = min(config.check_interval_s, _SOON_S if is_starting else inf)
        server.check_due_s = max(now_s, server.check_begun_s + interval_s)
        if server.is_suspect or result is None or result != server.state:
            self._check_soon(server)

    def _stagger_s(self, server: Server) -> float:
        return self._config.check_interval_s * self.servers.index(server) / len(self.servers)

    def _check_soon(self, server: Server) -> None:
        server.is_suspect = True
        if not self._config.upstream and server.check_due_s < inf:
            earliest_s = server.check_begun_s + min(_SOON_S, self._config.check_interval_s / 4)
            server.check_due_s = max(trio.current_time(), earliest_s)

    def _record(self, server: Server, result: State) -> None:
        server.results.append(result)
        fall, rise = self._config.fall, self._config.rise
        falls = sum(_rank(one) < server.rank for one in server.results[-fall:]) == fall
        rises = sum(_rank(one) > server.rank for one in server.results[-rise:]) == rise
        if not (falls or rises or server.state is None):
            return
        server.state, server.results = result, []
        self._transitions.append((server.name, result))
        best = max(1, *(one.rank for one in self.servers))
        for session in () if self._config.upstream else self._sessions:
            if session.server and session.server.state and session.server.rank < best:
                session.server.counts["sessions_shut"] += 1
                session.is_ejected, session.due_s = True, trio.current_time()

    # ---- connections

    def accept(self) -> Session:
        self._sessions.append(Session(trio.current_time()))
        return self._sessions[-1]

    def _choice(self, session: Session) -> Server | None:
        """Return the healthiest backend. Unless upstream, the least busy one. Among those, the next in turn."""
        if self._config.upstream and session.attempts > 1:
            return None
        usable = [one for one in self._turns if one not in session.avoided and one.state != "down"]
        return min(usable, key=lambda one: (-one.rank, 0 if self._config.upstream else self._load(one)), default=None)

    def _load(self, server: Server) -> int:
        return sum(session.server is server for session in self._sessions)

    def dial(self, session: Session, server: Server) -> None:
        expected = self._choice(session)
        self._rig.require(not session.is_connected, "a client is connected a second time")
        self._rig.require(server is expected, f"a client gets {server.name}, expected {expected and expected.name}")
        self._rig.require_at(session.due_s, "a client gets a backend")
        self._retried += session.attempts > 0
        session.server, session.due_s, session.attempts = server, inf, session.attempts + 1
        after = self.servers.index(server) + 1
        self._turns = self.servers[after:] + self.servers[:after]

    def connect(self, session: Session, server: Server) -> None:
        session.is_connected = True
        server.counts["sessions_total"] += 1

    def fail(self, session: Session, server: Server, *, is_at_fault: bool) -> None:
        """End an attempt to connect. `is_at_fault`: the backend caused that."""
        server.counts["connects_failed"] += is_at_fault
        if is_at_fault and not self._config.upstream:
            self._record(server, "down")
            self._check_soon(server)
        session.avoided.append(server)
        session.server, session.is_ejected, session.due_s = None, False, trio.current_time()
        if self._config.upstream and session.attempts == 1 and self._choice(session) is None:
            session.avoided.clear()
            session.due_s += min(_TURNAROUND_S, self._config.connect_timeout_s)

    def hang_up(self, session: Session, *, by_server: bool) -> None:
        session.due_s = trio.current_time()
        if by_server and session.server:
            self._check_soon(session.server)

    def close(self, session: Session) -> None:
        """Check that the load balancer closed a client's connection with a cause, and on time."""
        self._rig.require(session.due_s < inf, "a connection is closed without a cause")
        self._rig.require_at(session.due_s, "a connection is closed")
        if not session.is_connected:
            self._rig.require(self._choice(session) is None, "a client is refused, although a backend is left")
            self._refused += 1
        self._sessions.remove(session)

    # ---- between events

    def audit(self, statistics: Statistics) -> None:
        """Check that nothing is overdue, and that the statistics match the model."""
        require, now_s = self._rig.require, trio.current_time() - INSTANT_S
        require(all(one.due_s > now_s for one in self._sessions), "a connection is neither served nor closed")
        for server in self.servers:
            require(server.check_due_s > now_s, f"{server.name} is not checked in time")
            expected = {"state": server.state or "down", "sessions": self._load(server)}
            for name, value in (expected | {name: server.counts[name] for name in _COUNTERS}).items():
                found = getattr(statistics.backends[server.name], name)
                require(found == value, f"{server.name} has {name} {found}, expected {value}")
        shown = [(one.backend, one.after) for one in statistics.transitions]
        require(
            len(shown) == _TRANSITIONS_KEPT or sorted(shown) == sorted(self._transitions),
            "the list of transitions is wrong",
        )
        counts, wanted = (statistics.refused, statistics.retried), (self._refused, self._retried)
        require(counts == wanted, f"refused and retried connections are {counts}, expected {wanted}")
