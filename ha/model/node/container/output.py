"""The output of a container in the log of its process.

Each line has the format of the Container Runtime Interface: time, stream, F (full line), text. The other lines of the
log are those of the testbed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Literal, TypeAlias

import trio

_MAX_LINE_BYTES = 16 * 1024
"""Longer lines are divided, as in containerd."""


DRAIN_S = 0.5
"""How long to read output after the command has ended, because a process in the background may keep it open."""
OutputStream: TypeAlias = Literal["stdout", "stderr"]


async def copy_output(
    source: trio.abc.ReceiveStream,
    stream: OutputStream,
    log: Callable[..., None],
    publish: Callable[[OutputStream, bytes], None],
) -> None:
    """Log and publish everything that a command writes, until it closes the stream."""
    rest = b""
    while data := await receive(source):
        publish(stream, data)
        *lines, rest = (rest + data).split(b"\n")
        for line in lines:
            write(line.removesuffix(b"\r").decode(errors="replace"), stream, log)
        while len(rest) >= _MAX_LINE_BYTES:
            write(rest[:_MAX_LINE_BYTES].decode(errors="replace"), stream, log)
            rest = rest[_MAX_LINE_BYTES:]
    if rest:
        write(rest.decode(errors="replace"), stream, log)


async def receive(source: trio.abc.ReceiveStream) -> bytes:
    """Return the next output of a command, empty at the end."""
    try:
        return bytes(await source.receive_some())
    except trio.BrokenResourceError:  # a terminal whose last user has closed it
        return b""


def write(line: str, stream: OutputStream, log: Callable[..., None]) -> None:
    """Log one line of output."""
    log(f"{stream} F {line}")


def describe_start_error(argv: Sequence[str], error: OSError) -> str:
    """Return why a command did not start. A missing program has the words of runc, which people search for."""
    program = argv[0] if argv else ""
    is_missing = isinstance(error, FileNotFoundError) and error.filename == program and "/" not in program
    return (
        f"cannot start {program!r}: {'executable file not found in $PATH' if is_missing else error.strerror or error}"
    )
