"""The interface through which a process runs commands in its container."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Literal, Protocol

import msgspec
import trio


class NoCommandsError(OSError):
    """A simulation has no commands to connect to."""


class Mount(msgspec.Struct, frozen=True):
    """A directory or file on the disk of a process of this node, and where the commands of a container see it."""

    process: str
    source: str
    """Path on the disk. A missing directory is created."""
    path: str
    read_only: bool = False


class ContainerSpec(msgspec.Struct, frozen=True, kw_only=True):
    host_name: str
    mounts: Sequence[Mount] = ()
    directory: str = "/"
    """The working directory. It is created if it is missing."""
    user: int = 0
    group: int = 0
    """The user and group ids that commands see. The ids do not change which files a command owns."""
    read_only: bool = False
    """Whether commands can write only to mounts."""


class Command(Protocol):
    """A running command of a container, with its standard streams."""

    stdin: trio.abc.SendStream
    stdout: trio.abc.ReceiveStream
    """With a terminal also the errors."""
    stderr: trio.abc.ReceiveStream | None
    """None: it runs in a terminal."""

    def resize(self, columns: int, rows: int) -> None:
        """Change the size of the terminal."""
        ...

    def signal(self, signal: Literal["kill", "terminate"]) -> None:
        """Signal the command; ``kill`` also ends what it has started in its process group."""
        ...

    async def aclose(self) -> None:
        """Close all its streams."""
        ...

    async def wait(self) -> int:
        """Wait for the end and return the exit code, for a signal 128 plus its number."""
        ...


class Container(Protocol):
    """A root file system and a process tree, in which a process runs commands. They end with the process."""

    async def start(
        self, argv: Sequence[str], *, environment: Mapping[str, str], directory: str = "/", terminal: bool = False
    ) -> Command:
        """Start a command. Raises OSError: there is no such program, or the machine does not allow containers."""
        ...

    async def read(self, path: str) -> bytes:
        """Read a file. Raises FileNotFoundError, also when it is a directory; OSError when there are no containers."""
        ...
