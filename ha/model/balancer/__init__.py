"""The load balancer of the API servers: relays TCP, checks its backends, and ejects failed ones.

It does not parse what it relays, so TLS, watches and upgrades work. kubeadm's guide uses HAProxy for this purpose.

With `Config.upstream` it copies HAProxy with the configuration of that guide:

* Only checks change the state of a backend. A check starts one interval after the last one ended.
* Backends take turns. A failed connection is retried once, on another backend.
* A backend that is down gets no new connections, but keeps those that it has.
* After a restart all backends count as up, until their first check. At the very first start, a backend is up as soon
  as it passes one check, as if the operator had started the balancer after it.

`Config.file` replaces the guide's settings by those of a user's haproxy.cfg.

Otherwise it is hardened:

* Health checks are active (``/readyz``) and passive. A failed connection counts as a failed check, and the balancer
  tries another backend without the client noticing.
* Ejecting a backend closes its connections (HAProxy: ``on-marked-down shutdown-sessions``). So no client hangs on a
  paused server.
* A server that is alive but not ready is *degraded*, not down. `ha.model.balancer.backends` explains the consequences.

    config      the settings                            checks      one health check
    balancer    schedules checks, and relays            backends    states, selection, ejection: pure
    statistics  /stats, /metrics, /healthz              haproxy     the real HAProxy in its place
    vrrp        a virtual IP for several balancers      keepalived  the real keepalived in its place
    lease       a virtual IP without any balancer

Rejected: balancing requests instead of connections, because one slow parser would slow down all clients. Rejected: raw
sockets, which double the throughput but do not exist in the simulation. Only `ha.tcp.relay` would have to change.
"""

from __future__ import annotations

from ha.model.balancer.backends import State, Transition
from ha.model.balancer.balancer import serve
from ha.model.balancer.config import Config
from ha.model.balancer.statistics import BackendStatistics, LastCheck, Statistics

__all__ = ["BackendStatistics", "Config", "LastCheck", "State", "Statistics", "Transition", "serve"]
