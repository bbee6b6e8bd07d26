"""The health checks of a backend. Each uses a new connection, as a new client would."""

from __future__ import annotations

import trio

from ha import http, tcp
from ha.balancer.backends import CheckResult, State
from ha.balancer.config import Config, handshake_timeout_s
from ha.world import Address, Dialler, Host, Stream, with_tls

_POLL_S = 0.1


class _TimedDialler:
    def __init__(self, net: Dialler, timeout_s: float) -> None:
        self._net = net
        self._timeout_s = timeout_s

    async def dial(self, address: Address) -> Stream:
        with trio.move_on_after(self._timeout_s):
            return await self._net.dial(address)
        raise TimeoutError(f"no connection within {self._timeout_s:g} s")


def check_client(host: Host, address: Address, config: Config) -> http.Client:
    net = with_tls(host.net, config.check_tls)
    if config.upstream:
        net = _TimedDialler(net, handshake_timeout_s(config))
    return http.Client(net, address, headers={"user-agent": "ha-balancer"}, max_idle=0)


async def wait_healthy(host: Host, address: Address, config: Config) -> CheckResult:
    """Poll a backend until it passes a check."""
    client = check_client(host, address, config)
    while (result := await check(client, config)) is None or result.state != "up":
        await trio.sleep(_POLL_S)
    return result


async def check(client: http.Client, config: Config) -> CheckResult | None:
    """Check a backend once.

    Takes at most twice `check_timeout_s`. Returns None if this node lacked file descriptors or ports, which proves
    nothing about the backend.
    """
    timeout_s = config.check_timeout_s
    if config.upstream and config.check_tls is not None:
        # HAProxy notices a frozen server by its TLS handshake. A simulated handshake does not wait for the server, so
        # the response stands in for it. An API server that waits for etcd fails its check after the same 2 s.
        timeout_s = min(timeout_s, handshake_timeout_s(config))
    try:
        ready = await client.request("GET", config.check_path, timeout_s=timeout_s)
        if ready.status == 200:
            return CheckResult("up", f"{config.check_path} returned 200")
        if config.upstream:
            return CheckResult("down", f"{config.check_path} returned {ready.status}")
        live = await client.request("GET", config.live_path, timeout_s=config.check_timeout_s)
    except http.HttpError as error:
        if isinstance(error, http.ConnectError) and tcp.is_shortage(error.__cause__):
            return None
        return CheckResult("down", f"{type(error).__name__}: {error}")
    state: State = "degraded" if live.status == 200 else "down"
    return CheckResult(state, f"{config.check_path} returned {ready.status}, {config.live_path} {live.status}")
