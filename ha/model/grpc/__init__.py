"""gRPC over HTTP/2 on trio streams: a server, and a client for single calls.

The server serves the clients of etcd, which speak nothing else. ``h2`` has the same state machine, but needs five to
ten times the CPU time per request. gRPC's own library for Python runs its own threads, so it cannot be simulated.

    hpack         headers: decodes Huffman codes and the dynamic table, encodes literals
    frames        constants of the protocol
    connection    one HTTP/2 connection, sans-IO: streams, flow control, limits
    status        how a call ends
    server        calls on a connection
    client        one call on a new connection, with ``h2``
"""

from __future__ import annotations

from ha.model.grpc.server import BatchMethod, Call, Method, server
from ha.model.grpc.status import StatusError

__all__ = ["BatchMethod", "Call", "Method", "StatusError", "server"]
