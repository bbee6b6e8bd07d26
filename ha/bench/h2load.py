"""Closed-loop load from h2load, a client in C that speaks HTTP/1.1 and HTTP/2.

Clients share the machine with the server under test, and a gRPC client in Python would cost more than the server.
"""

from __future__ import annotations

import re
import shutil
import subprocess  # noqa: TID251  (a client outside the cluster)
import tempfile
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from ha.compare.measure import CannotMeasureError
from ha.world import Address
from ha.world.real.resource_usage import children_cpu_s

WARM_UP_S = 0.2
"""Clients connect and send for this long before their requests count."""
_DATA = re.compile(r"\((\d+)\) data$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class Request:
    """What every client sends again and again. `grpc`: `body` is an encoded message, and `path` names the method."""

    path: str
    body: bytes
    grpc: bool
    is_multiplexed: bool = False
    """Whether the gRPC clients of a server share one connection."""


@dataclass(frozen=True, slots=True)
class Load:
    """The latency of each request, and the processor time of the clients."""

    latencies_s: list[float]
    clients_cpu_s: float


def send(request: Request, servers: Sequence[Address], *, clients: int, duration_s: float) -> Load:
    """Spread clients over the servers. Each sends its next request when it has the response. Blocks.

    Raises CannotMeasureError if h2load is missing, or a server does not respond with status 200 and a body.
    """
    program = shutil.which("h2load")
    if program is None:
        raise CannotMeasureError("this machine has no h2load: install the package nghttp2-client")
    flags = ["--header=content-type: application/grpc", "--header=te: trailers"]
    if not request.grpc:
        flags = ["--h1", "--header=content-type: application/json"]
    concurrency = "--max-concurrent-streams" if request.is_multiplexed else "--clients"
    before_s = children_cpu_s()
    latencies_s: list[float] = []
    with tempfile.TemporaryDirectory() as directory:
        body = Path(directory, "body")
        body.write_bytes(b"\0" + len(request.body).to_bytes(4, "big") + request.body if request.grpc else request.body)
        running = []
        for i, server in enumerate(servers[:clients]):
            log = Path(directory, f"log-{i}")
            command = [
                program,
                *flags,
                f"{concurrency}={len(range(i, clients, len(servers)))}",
                f"--duration={round(1000 * duration_s)}ms",
                f"--warm-up-time={round(1000 * WARM_UP_S)}ms",
                f"--data={body}",
                f"--log-file={log}",
                f"http://{server}{request.path}",
            ]
            process = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)  # noqa: S603  (a fixed program)
            running.append((process, log))
        for process, log in running:
            latencies_s += _latencies_s(process, log)
    return Load(latencies_s, children_cpu_s() - before_s)


def _latencies_s(process: subprocess.Popen[str], log: Path) -> list[float]:
    """Wait for h2load. Returns the latency of each request in seconds."""
    output, _ = process.communicate()
    lines = [line.split("\t") for line in log.read_text().splitlines()] if log.exists() else []
    received = _DATA.search(output)
    errors = sorted({status for _, status, _ in lines} - {"200", "0"})  # 0: the headers arrived during the warm-up
    # A gRPC method that fails has status 200 too, but no body.
    if process.returncode or received is None or not int(received[1]) or errors:
        raise CannotMeasureError(f"h2load failed (statuses: {errors}): {output[-500:]}")
    return [int(latency_us) / 1e6 for _, _, latency_us in lines]
