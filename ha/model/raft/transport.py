"""Messages between members over `ha.world.Network`: in order, at most once, without blocking the sender.

Each member dials every other one and sends only on that connection. It receives on the connections that it accepted. So
each direction has its own connection, queue and failures.

* **FIFO, at most once.** A connection delivers its frames in order. When it ends, queued messages are dropped and never
  sent on the next one. The core repairs what is missing.
* **Epochs.** A new connection from a peer supersedes the previous one. No frame of a superseded connection is
  delivered, even if its bytes are already buffered.
* **Bounded.** `send` never waits. `flush` passes a small queue to the kernel itself, which saves a task switch, and
  waits at most a heartbeat for a peer that does not read. After that it gives up the connection. A larger queue goes
  through a writer task. A peer that does not read fills its queue, and then loses connection and queue. A receiver
  that does not keep up (`Handler.wait_room`) stops reading, so the back-pressure reaches the sender.
* **Dead peers.** The dialler sends pings. Without a pong for `dead_s` (a paused process, or a path that drops packets)
  it closes the connection and dials again. TCP alone would notice after minutes, and after a partition it would wait
  for its own back-off. An acceptor that receives nothing for `dead_s` closes the connection as well.
* **Reconnecting** backs off. But a peer that dials us is alive, so we dial it at once.
* **Authenticated** on both sides: see `ha.model.raft.handshake`.
* **Peers come and go** (`set_peers`). A *guest* is a peer that dialled us before our configuration had it.

Rejected: one connection for both directions (when both sides dial at once, one connection must lose, and it may already
carry messages); dropping single messages when a queue is full (the core assumes that a connection has no gaps).
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum
from functools import partial
from math import inf
from typing import NamedTuple, Protocol

import trio

from ha.model.raft.configuration import Configuration, Origin
from ha.model.raft.frames import (
    Challenge,
    FrameDecoder,
    Hello,
    Ping,
    Pong,
    Proof,
    ProtocolError,
    Refusal,
    Welcome,
    encode_frame,
)
from ha.model.raft.handshake import Handshake
from ha.model.raft.interface import PeerStatistics
from ha.model.raft.messages import Message
from ha.world import Address, Credentials, Host, Stream
from ha.world.blocking import call_if_blocked

MAX_QUEUE_BYTES = 16 << 20
DIRECT_BYTES = 32 << 10
FIRST_BACKOFF_S = 0.01
_PING, _PONG = encode_frame(Ping()), encode_frame(Pong())
_CONTROL = (Hello, Challenge, Proof, Welcome, Refusal, Ping, Pong)
_CONNECTION_ENDED = (OSError, trio.BrokenResourceError, trio.ClosedResourceError)


class PeerEvent(Enum):
    """A change of the connections with a peer."""

    CONNECTED = "messages to it are sent from now on"
    DISCONNECTED = "messages to it are dropped from now on"
    ACCEPTED = "it sends on a new connection; earlier messages may be lost"
    DIED = "it closed a connection, in either direction; its process probably died"


class Handler(Protocol):
    """Receives messages and events. All methods but `wait_room` are called synchronously."""

    def on_message(self, peer: str, message: Message) -> None: ...

    def on_event(self, peer: str, event: PeerEvent) -> None: ...

    def has_room(self) -> bool:
        """Return whether to read more messages now."""
        ...

    async def wait_room(self) -> None:
        """Wait until `has_room`."""
        ...


class PeerTiming(NamedTuple):
    """Periods of the connections, in seconds."""

    dial_s: float
    """Time limit for dialling and the handshake."""
    ping_s: float
    dead_s: float
    """A peer that is silent for this long is dead."""
    backoff_s: float
    """The longest pause between two attempts to connect."""
    flush_s: float
    """How long `PeerTransport.flush` may wait for one peer."""


def peer_timing(heartbeat_s: float, election_s: float, *, is_hardened: bool) -> PeerTiming:
    """Return the periods of the connections. They shrink with a short election timeout, down to a floor."""
    if is_hardened:
        dial_s, dead_s, backoff_s = election_s, 3 * election_s, election_s / 2
    else:  # rafthttp: peerDialTimeout, ConnReadTimeout, DialRetryFrequency
        second = min(1.0, election_s)
        dial_s, dead_s, backoff_s = second + election_s, 5 * second, second / 10
    dead_s = max(1.0, dead_s)
    return PeerTiming(
        dial_s=max(0.25, dial_s), ping_s=dead_s / 3, dead_s=dead_s, backoff_s=max(0.1, backoff_s), flush_s=heartbeat_s
    )


class _Sender:
    """The connection on which messages to one peer are sent. One task at a time writes: `flush` or the writer task."""

    def __init__(self, peer: str, address: Address) -> None:
        self.peer, self.address = peer, address
        self.is_guest = False
        self.statistics = PeerStatistics()
        self.lifetime = trio.CancelScope()
        """Cancelled when the peer is dropped."""
        self.opened_s = 0.0
        self.peer_dialled = trio.Event()
        """Set when the peer dials us."""
        self.stream: Stream | None = None
        self.scope = trio.CancelScope()
        self.queue: list[bytes] = []
        self.queued_bytes = 0
        self.is_writing = False
        self.has_work = trio.Event()
        self.pinged_s: float | None = None
        """When the oldest ping without a pong was queued."""

    def open(self, stream: Stream) -> None:
        self.close()
        self.stream, self.opened_s = stream, trio.current_time()
        self.scope = trio.CancelScope()
        self.is_writing = False
        self.has_work = trio.Event()
        self.pinged_s = None

    def close(self) -> None:
        self.stream = None
        self.queue.clear()
        self.queued_bytes = 0

    def put(self, frame: bytes) -> bool:
        """Queue a frame. If the queue is full, give up the connection and return False."""
        if self.queued_bytes > MAX_QUEUE_BYTES:
            self.close()
            self.scope.cancel()
            return False
        self.queue.append(frame)
        self.queued_bytes += len(frame)
        return True

    def take(self) -> bytes:
        data = b"".join(self.queue) if len(self.queue) > 1 else self.queue[0]
        self.queue.clear()
        self.queued_bytes = 0
        return data


class PeerTransport:
    """All connections of one member with its peers."""

    def __init__(
        self,
        host: Host,
        *,
        name: str,
        peers: Mapping[str, Address],
        port: int,
        token: str,
        timing: PeerTiming,
        handler: Handler,
        tls: Credentials | None = None,
    ) -> None:
        self._host, self._port = host, port
        self.handshake = Handshake(Origin(name, Configuration.of(peers)), token, host.random)
        self._timing, self._handler, self._tls = timing, handler, tls
        self._nursery: trio.Nursery | None = None
        self._senders: dict[str, _Sender] = {}
        self.statistics: dict[str, PeerStatistics] = {}
        self._accepted: dict[str, trio.CancelScope] = {}
        self._last_sent: tuple[Message | None, bytes] = (None, b"")
        self.set_peers(self.handshake.origin, peers)

    def set_peers(self, origin: Origin, peers: Mapping[str, Address]) -> None:
        """Stay connected with these servers, and with the guests that were not removed."""
        self.handshake.origin = origin
        for peer, sender in list(self._senders.items()):
            sender.is_guest = sender.is_guest and peer not in peers and peer not in origin.configuration.removed
            if not sender.is_guest and (peer == origin.name or peers.get(peer) != sender.address):
                self._drop(sender)
        for peer, address in sorted(peers.items()):
            if peer != origin.name and peer not in self._senders:
                self._add(peer, address)

    def _add(self, peer: str, address: Address) -> _Sender:
        sender = self._senders[peer] = _Sender(peer, address)
        self.statistics[peer] = sender.statistics
        if self._nursery is not None:
            self._nursery.start_soon(self._keep_connected, sender)
        return sender

    def _drop(self, sender: _Sender) -> None:
        del self._senders[sender.peer], self.statistics[sender.peer]
        sender.lifetime.cancel()
        if (epoch := self._accepted.get(sender.peer)) is not None:
            epoch.cancel()

    @property
    def connected(self) -> int:
        """The number of peers that can be sent messages."""
        return sum(sender.stream is not None for sender in self._senders.values())

    def is_connected(self, peer: str) -> bool:
        return peer in self._senders and self._senders[peer].stream is not None

    def connected_s(self, peer: str) -> float | None:
        """Return the age of the connection to a peer, or None."""
        return trio.current_time() - self._senders[peer].opened_s if self.is_connected(peer) else None

    def send(self, peer: str, message: Message) -> None:
        """Queue a message for the next `flush`. Drop it if the peer is not connected."""
        sender = self._senders.get(peer)
        if sender is None or sender.stream is None:
            return
        if self._last_sent[0] is not message:
            self._last_sent = (message, encode_frame(message))
        if not sender.put(self._last_sent[1]):
            self._host.log("closed connection: send queue is full", peer=peer)

    async def flush(self) -> None:
        """Send all queued messages: small queues directly, large ones through the writer task."""
        for sender in tuple(self._senders.values()):  # a guest may arrive in the meantime
            if sender.queue and not sender.is_writing:
                if sender.queued_bytes <= DIRECT_BYTES:
                    await self._write_now(sender)
                else:
                    sender.has_work.set()

    async def _write_now(self, sender: _Sender) -> None:
        stream = sender.stream
        assert stream is not None, "only a connection has a queue"
        scope, sender.is_writing = sender.scope, True

        def limit() -> None:
            scope.deadline = trio.current_time() + self._timing.flush_s

        await call_if_blocked(self._write(sender, stream), limit)
        if scope.cancel_called:
            self._host.log("closed connection: peer does not read", peer=sender.peer)
        elif scope.deadline != inf:
            scope.deadline = inf

    async def _write(self, sender: _Sender, stream: Stream) -> None:
        """Write the queue. Ignore errors: the task that reads from the connection sees why it ended."""
        data = sender.take()
        sender.statistics.sent_bytes += len(data)
        try:
            await stream.send_all(data)
        except _CONNECTION_ENDED:
            return
        if sender.stream is stream:
            sender.is_writing = False
            if sender.queue:
                sender.has_work.set()

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Listen and stay connected until cancelled. Started once it listens. Raises OSError if it cannot."""
        listener = await self._host.net.listen(self._port, tls=self._tls)
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            for sender in self._senders.values():
                nursery.start_soon(self._keep_connected, sender)
            nursery.start_soon(partial(trio.serve_listeners, self._accept, [listener]))
            task_status.started()

    # -- outgoing ----------------------------------------------------------------------------------------

    async def ask_origin(self, address: Address) -> Origin | None:
        """Return the origin of the member at an address. None: it did not respond."""
        stream: Stream | None = None
        try:
            with trio.move_on_after(self._timing.dead_s):
                stream = await self._host.net.dial(address, tls=self._tls)
                return (await self.handshake.greet(stream, "")).origin
        except (ProtocolError, *_CONNECTION_ENDED) as error:
            self._host.log("failed to get cluster response", address=str(address), error=str(error))
        finally:
            if stream is not None:
                await trio.aclose_forcefully(stream)
        return None

    async def _keep_connected(self, sender: _Sender) -> None:
        backoff = FIRST_BACKOFF_S
        with sender.lifetime:
            while True:
                sender.peer_dialled = trio.Event()
                if await self._connect(sender):
                    backoff = FIRST_BACKOFF_S
                with trio.move_on_after(backoff):
                    await sender.peer_dialled.wait()
                backoff = min(2 * backoff, self._timing.backoff_s)

    async def _connect(self, sender: _Sender) -> bool:
        """Dial, authenticate, and send until the connection ends. Return whether messages could be sent."""
        stream: Stream | None = None
        try:
            with trio.move_on_after(self._timing.dial_s) as limit:
                stream = await self._host.net.dial(sender.address, tls=self._tls)
                await self.handshake.dial(stream, sender.peer)
            if limit.cancelled_caught:
                return False
            assert stream is not None
            await self._send_until_closed(sender, stream)
        except ProtocolError as error:
            self._host.log("handshake failed", peer=sender.peer, error=str(error))
        except _CONNECTION_ENDED:
            return False
        else:
            return True
        finally:
            if stream is not None:
                await trio.aclose_forcefully(stream)
        return False

    async def _send_until_closed(self, sender: _Sender, stream: Stream) -> None:
        sender.open(stream)
        self._handler.on_event(sender.peer, PeerEvent.CONNECTED)
        died = False
        try:
            with sender.scope:
                async with trio.open_nursery() as nursery:
                    nursery.start_soon(self._write_queued, sender, stream)
                    nursery.start_soon(self._ping, sender)
                    died = await self._read_pongs(sender, stream)
                    nursery.cancel_scope.cancel()
        finally:
            sender.close()
            self._handler.on_event(sender.peer, PeerEvent.DISCONNECTED)
        if died:
            self._handler.on_event(sender.peer, PeerEvent.DIED)

    async def _write_queued(self, sender: _Sender, stream: Stream) -> None:
        while True:
            await sender.has_work.wait()
            sender.has_work = trio.Event()
            if sender.queue and not sender.is_writing:
                sender.is_writing = True
                await self._write(sender, stream)

    async def _ping(self, sender: _Sender) -> None:
        while sender.put(_PING):
            if sender.pinged_s is None:
                sender.pinged_s = trio.current_time()
            sender.has_work.set()
            await trio.sleep(self._timing.ping_s)

    async def _read_pongs(self, sender: _Sender, stream: Stream) -> bool:
        """Read pongs until the connection ends. Return True if the peer closed it, False if the peer is silent."""
        while True:
            with trio.move_on_after(self._timing.dead_s) as limit:
                try:
                    if not await stream.receive_some():
                        return True
                except _CONNECTION_ENDED:
                    return True
                if sender.pinged_s is not None:
                    sender.statistics.round_trips_s.observe(trio.current_time() - sender.pinged_s)
                    sender.pinged_s = None
            if limit.cancelled_caught:
                return False

    # -- incoming ------------------------------------------------------------------------------------------

    async def _accept(self, stream: Stream) -> None:
        try:
            decoder = FrameDecoder()
            # The first TLS handshake of a peer may outlast its attempt to dial. It makes the next attempt faster.
            with trio.fail_after(self._timing.dial_s if self._tls is None else self._timing.dead_s):
                hello = await self.handshake.accept(stream, decoder, self._senders)
            if hello is not None and (sender := self._sender_for(hello)) is not None:
                await self._receive(sender, stream, decoder)
        except ProtocolError as error:
            self._host.log("rejected connection", error=str(error))
        except (*_CONNECTION_ENDED, trio.TooSlowError):
            return
        finally:
            await trio.aclose_forcefully(stream)

    def _sender_for(self, hello: Hello) -> _Sender | None:
        """Return None if the peer was dropped during the handshake."""
        peer = hello.dialler
        if peer not in self._senders and hello.address and peer not in self.handshake.origin.configuration.removed:
            self._add(peer, Address.parse(hello.address)).is_guest = True
        return self._senders.get(peer)

    async def _receive(self, sender: _Sender, stream: Stream, decoder: FrameDecoder) -> None:
        """Deliver messages until the connection ends or a new one from this peer supersedes it."""
        peer = sender.peer
        older = self._accepted.get(peer)
        if older is not None:
            older.cancel()
        sender.peer_dialled.set()
        self._handler.on_event(peer, PeerEvent.ACCEPTED)
        died = False
        with trio.CancelScope() as epoch:
            self._accepted[peer] = epoch
            try:
                await self._read(sender, stream, decoder, epoch)
            except _CONNECTION_ENDED:
                died = True
            finally:
                is_latest = self._accepted.get(peer) is epoch  # a later one may have begun and ended already
                if is_latest:
                    del self._accepted[peer]
        if died and is_latest:
            self._handler.on_event(peer, PeerEvent.DIED)

    async def _read(self, sender: _Sender, stream: Stream, decoder: FrameDecoder, epoch: trio.CancelScope) -> None:
        """Return if the peer is silent for too long. Raises BrokenResourceError if it closed the connection."""
        with trio.move_on_after(self._timing.dead_s) as silence:
            while data := await stream.receive_some():
                sender.statistics.received_bytes += len(data)
                decoder.feed(data)
                if self._deliver(sender.peer, decoder, epoch):
                    await stream.send_all(_PONG)
                    silence.deadline = trio.current_time() + self._timing.dead_s
                if not self._handler.has_room():
                    await self._handler.wait_room()
            raise trio.BrokenResourceError("the peer closed the connection")

    def _deliver(self, peer: str, decoder: FrameDecoder, epoch: trio.CancelScope) -> bool:
        """Deliver all complete frames, unless the connection is superseded. Return whether one was a ping."""
        pinged = False
        if epoch.cancel_called:
            return False
        while (frame := decoder.next_frame()) is not None:
            if not isinstance(frame, _CONTROL):
                self._handler.on_message(peer, frame)
            elif isinstance(frame, Ping):
                pinged = True
            else:
                raise ProtocolError(f"{type(frame).__name__} from {peer} after the handshake")
        return pinged
