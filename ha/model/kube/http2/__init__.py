"""HTTP/2 between the API server and its clients, with the behaviour of Go's implementation.

    connection   the client's end of one connection: streams, flow control, pings
    transport    what client-go adds: when it dials, and what it retries
    server       the API server's end

Frames and HPACK are those of `ha.model.grpc`. The library ``h2`` rejects every frame after a GOAWAY, so it would lose
the responses that a graceful shutdown still sends.
"""
