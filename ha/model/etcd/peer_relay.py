"""A relay in front of the peer port of a real etcd member, so that faults can hit the links between members.

A link is disturbed by the process that dials or, if that is an external program, by the one that accepts. Between two
real members neither is ours. So a relay accepts the connections to a member, and forwards them on the same node.

It shares the fate of the node: when the node is killed or paused, so is the relay. When only the member is down, the
relay closes every connection at once. When both are terminated, the relay ends last. Otherwise the member could not
hand over its leadership, and its cluster would have no leader for seconds.
"""

from __future__ import annotations

import msgspec
import trio

from ha import tcp
from ha.world import Address, Host, Listener, Stream

_MEMBER = "etcd"
"""The name of the member's process on its node."""
_CLOSE_TIMEOUT_S = 60.0
"""How long a peer may keep a connection that the member has closed."""


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    port: int
    """The port that the member advertises to its peers."""
    member: str
    """``ip:port`` at which the member itself accepts connections."""


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Relay until cancelled, and then until the member's process has ended. Raises OSError if the port is taken."""
    relay = _Relay(host, Address.parse(config.member))
    listener = await host.net.listen(config.port, identify=True)
    cancelled = trio.Event()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(relay.run, listener, cancelled)
        task_status.started()
        try:
            await trio.sleep_forever()
        finally:
            cancelled.set()


class _Relay:
    """The relayed connections, and the bytes to the member and back."""

    def __init__(self, host: Host, member: Address) -> None:
        self._host, self._member = host, member
        self.bytes_in = self.bytes_out = 0

    async def run(self, listener: Listener, cancelled: trio.Event) -> None:
        """Relay until `cancelled` is set and the member's process has ended."""
        with trio.CancelScope(shield=True):
            async with listener, trio.open_nursery() as nursery:
                nursery.start_soon(self._accept, listener, nursery)
                await cancelled.wait()
                exits = self._host.processes.exits()
                while True:
                    if all(process.name != _MEMBER for process in await self._host.processes.list()):
                        nursery.cancel_scope.cancel()
                    await anext(exits)

    async def _accept(self, listener: Listener, nursery: trio.Nursery) -> None:
        log = self._host.log
        await tcp.accept_forever(listener, lambda one: nursery.start_soon(tcp.serve_one, self._forward, log, one), log)

    async def _forward(self, peer: Stream) -> None:
        """Connect to the member when the first request arrives: a disturbed link may still hold the peer back."""
        try:
            request = await peer.receive_some()
            async with await self._host.net.dial(self._member) as member:
                await member.send_all(request)
                await tcp.relay(self._host.net, peer, member, self, close_timeout_s=_CLOSE_TIMEOUT_S)
        except (trio.BrokenResourceError, ConnectionRefusedError):
            pass  # one of the two is down, and the other one notices that its connection is closed
