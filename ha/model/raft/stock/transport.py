"""PySyncObj's `Transport` interface on ``host.net``, with the behaviour of its `TCPTransport`.

Each pair of members has one connection. The member with the higher name dials and sends its name, without
authentication. The consensus depends on the behaviour and timing of TCPTransport, so these are the same:

* Each message is written separately and at once, or dropped if there is no connection. The queue is unbounded.
  PySyncObj's clock advances during a tick and can be ahead of trio's. Then a message waits for trio's clock. So two
  messages of one tick arrive separately, and the receiver may tick in between.
* A connection is checked only when something happens on it. If nothing was read for ``connectionTimeout``, the next
  message to send or receive closes it instead. (Followers do not talk to each other, so a candidate's first vote
  request is lost.)
* The dialling member tries again at a tick, ``connectionRetryTime`` after the last attempt. A new connection replaces
  the previous one, which is still read until it ends.
* A dial has no timeout. The next attempt to reach a silent node starts only after the kernel gives up.

PySyncObj's poller calls `deliver` at the end of each tick to receive messages. They are msgpack here; PySyncObj
pickles and compresses them.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from functools import partial

import msgspec
import trio
from pysyncobj import SyncObjConf
from pysyncobj.transport import Transport

from ha.model.raft.adapter import Peer
from ha.model.raft.frames import FrameBuffer, add_length
from ha.world import Address, Credentials, Host, Stream

_NO_LIMIT = 1 << 32
_CONNECTION_ENDED = (OSError, trio.BrokenResourceError, trio.ClosedResourceError)
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder().decode


class _Connection:
    """A connection, dialled or accepted. `node` is the peer, once it has sent its name."""

    def __init__(self, stream: Stream, node: Peer | None, now: float) -> None:
        self.stream, self.node = stream, node
        self.read_at = now
        self.is_open = True
        self.scope = trio.CancelScope()
        self.unsent: deque[tuple[float, bytes]] = deque()
        self.has_unsent = trio.Event()
        self._received = FrameBuffer(_NO_LIMIT)

    def send(self, message: object, now: float) -> None:
        self.unsent.append((now, add_length(_encode(message))))
        self.has_unsent.set()

    def messages(self, data: bytes) -> Iterator[object]:
        self._received.feed(data)
        while (body := self._received.next_body()) is not None:
            yield _decode(body)

    def close(self) -> None:
        self.is_open = False
        self.unsent.clear()
        self.scope.cancel()


class StockTransport(Transport):  # type: ignore[misc]  # PySyncObj is untyped
    """All connections of one member. Calls `wake` when `deliver` has something to do. `clock` is PySyncObj's."""

    def __init__(
        self,
        host: Host,
        *,
        name: str,
        peers: Mapping[str, Address],
        conf: SyncObjConf,
        clock: Callable[[], float],
        wake: Callable[[], None],
        tls: Credentials | None = None,
    ) -> None:
        super().__init__(None, None, None)
        self._host, self._name, self._conf, self._clock, self._wake = host, name, conf, clock, wake
        self._tls = tls
        self._addresses = dict(sorted(peers.items()))
        self.nodes = {peer: Peer(peer) for peer in self._addresses if peer != name}
        self._connections: dict[Peer, _Connection] = {}
        self._dialling: set[Peer] = set()
        self._attempted_at: dict[Peer, float] = {}
        self._arrived: deque[tuple[_Connection, bytes | None]] = deque()
        self._nursery: trio.Nursery | None = None

    @property
    def connected(self) -> int:
        """How many peers have a connection."""
        return len(self._connections)

    # -- called by PySyncObj -------------------------------------------------------------------------------

    def send(self, node: Peer, message: object) -> bool:
        """Send a message, or drop it and return False."""
        connection = self._connections.get(node)
        if connection is None:
            return False
        if self._is_silent(connection):
            self._disconnect(connection)
            return False
        connection.send(message, self._clock())
        return True

    def on_tick(self) -> None:
        """Dial the peers that this member must dial and has not dialled recently."""
        for node in self.nodes.values():
            self._connect_if_necessary(node)

    def deliver(self) -> bool:
        """Deliver what has arrived. Return False if nothing has. If PySyncObj raises, the rest stays queued."""
        has_arrived = bool(self._arrived)
        while self._arrived:
            connection, data = self._arrived.popleft()
            if not connection.is_open:
                continue
            if data is None:
                self._on_dialled(connection)
            elif not data or self._is_silent(connection):
                self._disconnect(connection)
            else:
                connection.read_at = self._clock()
                self._receive(connection, data)
        return has_arrived

    def _on_dialled(self, connection: _Connection) -> None:
        node = connection.node
        assert node is not None
        self._dialling.discard(node)
        connection.read_at = self._clock()
        self._connections[node] = connection
        connection.send(self._name, connection.read_at)
        self._onNodeConnected(node)

    def _receive(self, connection: _Connection, data: bytes) -> None:
        for message in connection.messages(data):
            if connection.node is not None:
                self._onMessageReceived(connection.node, message)
            elif message in self.nodes:
                connection.node = self.nodes[message]
                self._connections[connection.node] = connection
                self._onNodeConnected(connection.node)
            else:
                self._disconnect(connection)
            if not connection.is_open:
                return

    def _is_silent(self, connection: _Connection) -> bool:
        return bool(self._clock() - connection.read_at > self._conf.connectionTimeout)

    def _disconnect(self, connection: _Connection) -> None:
        connection.close()
        node = connection.node
        if node is not None and self._connections.get(node) is connection:
            del self._connections[node]
            self._onNodeDisconnected(node)
            self._connect_if_necessary(node)

    def _connect_if_necessary(self, node: Peer) -> None:
        if node in self._connections or node in self._dialling or self._name < node.id:
            return
        now = self._clock()
        if node in self._attempted_at and now - self._attempted_at[node] < self._conf.connectionRetryTime:
            return
        self._attempted_at[node] = now
        self._dialling.add(node)
        assert self._nursery is not None
        self._nursery.start_soon(self._dial, node)

    # -- tasks ---------------------------------------------------------------------------------------------

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Listen and stay connected until cancelled. Started once it listens. Raises OSError if it cannot."""
        listener = await self._host.net.listen(self._addresses[self._name].port, tls=self._tls)
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            nursery.start_soon(partial(trio.serve_listeners, self._accept, [listener]))
            task_status.started()

    async def _accept(self, stream: Stream) -> None:
        await self._use(_Connection(stream, None, self._clock()))

    async def _dial(self, node: Peer) -> None:
        try:
            stream = await self._host.net.dial(self._addresses[node.id], tls=self._tls)
        except OSError:
            self._dialling.discard(node)
            return
        connection = _Connection(stream, node, self._clock())
        self._arrive(connection, None)
        await self._use(connection)

    async def _use(self, connection: _Connection) -> None:
        try:
            with connection.scope:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._write, connection)
                    await self._read(connection)
                    nursery.cancel_scope.cancel()
        finally:
            await trio.aclose_forcefully(connection.stream)

    async def _read(self, connection: _Connection) -> None:
        while True:
            try:
                data = bytes(await connection.stream.receive_some())
            except _CONNECTION_ENDED:
                data = b""
            self._arrive(connection, data)
            if not data:
                return

    async def _write(self, connection: _Connection) -> None:
        """Write each message separately. Ignore errors: the task that reads handles the end of the connection."""
        while True:
            await connection.has_unsent.wait()
            connection.has_unsent = trio.Event()
            while connection.unsent:
                at, frame = connection.unsent.popleft()
                if at > trio.current_time():
                    await trio.sleep_until(at)
                try:
                    await connection.stream.send_all(frame)
                except _CONNECTION_ENDED:
                    return

    def _arrive(self, connection: _Connection, data: bytes | None) -> None:
        """Queue data for `deliver`. None: the connection was dialled. Empty: it ended."""
        self._arrived.append((connection, data))
        self._wake()
