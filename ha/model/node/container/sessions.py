"""Serves ``kubectl exec`` and ``attach`` for one container, and runs the commands of probes and lifecycle hooks.

The kubelet forwards the requests of clients. It sends ``POST /run`` itself, for probes and hooks.
"""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from functools import partial
from urllib.parse import parse_qsl

import msgspec
import orjson
import trio

from ha.http import Request, Response, Tunnel
from ha.model.kube.kinds import Object
from ha.model.node.container.channels import Channels, Output, is_supported, open_channels
from ha.model.node.container.output import DRAIN_S, describe_start_error, receive
from ha.world import Command, Container, Stream

_STREAM_NAMES = {"input": "stdin", "output": "stdout", "error": "stderr"}
"""A real API server uses these names towards a kubelet."""
_TRUE = ("1", "true", "True")
_DETACH_TIMEOUT_S = 10.0
_EARLY_OUTPUT_BYTES_MAX = 1024 * 1024
_RESULT_BYTES_MAX = 10 * 1024


class CommandResult(msgspec.Struct, frozen=True):
    """The result of a command without a client. `output`: the beginning of stdout and stderr."""

    code: int
    output: str


class MainCommand:
    """The command of the container, for clients that attach to it.

    A command with stdin expects a client, but starts before the client attaches. So its first client also gets the
    earlier output. All other clients get only the output after they attach.
    """

    def __init__(self, command: Command, *, expects_client: bool) -> None:
        self.command = command
        self.code: int | None = None
        """None: it runs."""
        self.ended = trio.Event()
        self._clients: set[trio.MemorySendChannel[tuple[Output, bytes]]] = set()
        self._early: list[tuple[Output, bytes]] | None = [] if expects_client else None
        """Output for the first client. None: it has attached already, or the command expects no client."""

    def publish(self, output: Output, data: bytes) -> None:
        """Pass output to the attached clients. One that does not keep up loses data."""
        if self._early is not None and sum(len(early) for _, early in self._early) < _EARLY_OUTPUT_BYTES_MAX:
            self._early.append((output, data))
        for client in self._clients:
            with suppress(trio.WouldBlock):
                client.send_nowait((output, data))

    async def follow(self, channels: Channels) -> None:
        """Send the output until the command ends."""
        sender, receiver = trio.open_memory_channel[tuple[Output, bytes]](1000)
        self._clients.add(sender)
        early, self._early = self._early or [], None
        try:
            for output, data in early:
                await channels.send(output, data)
            async with trio.open_nursery() as nursery:

                async def close_at_end() -> None:
                    await self.ended.wait()
                    sender.close()

                nursery.start_soon(close_at_end)
                async for output, data in receiver:
                    await channels.send(output, data)
        finally:
            self._clients.discard(sender)


class SessionServer:
    """`main` is the command of the container. None: it runs a program of ours, which has no input."""

    def __init__(self, container: Container, environment: Mapping[str, str], directory: str) -> None:
        self.main: MainCommand | None = None
        self._attached = 0
        self._detached = trio.Event()
        self._accepts_clients = True
        self._container, self._environment, self._directory = container, environment, directory

    async def handle(self, request: Request) -> Response | Tunnel:
        await trio.lowlevel.checkpoint()
        if request.path == "/run":
            return await self._run_to_end(request)
        if not is_supported(request):
            return Response(400, b"a client of this version must use WebSocket or SPDY/3.1 with v4.channel.k8s.io\n")
        query = parse_qsl(request.target.partition("?")[2])
        wanted = {_STREAM_NAMES.get(name, name) for name, value in query if value in _TRUE}
        if request.path.startswith("/attach/"):
            return Tunnel(partial(self._run, request, wanted, None))
        return Tunnel(partial(self._run, request, wanted, [value for name, value in query if name == "command"]))

    async def _run_to_end(self, request: Request) -> Response:
        """Run a command without input, and kill it at the timeout."""
        query = parse_qsl(request.target.partition("?")[2])
        argv = [value for name, value in query if name == "command"]
        try:
            command = await self._container.start(
                argv, environment=self._environment, directory=self._directory, terminal=False
            )
        except OSError as error:
            return _respond(127, describe_start_error(argv, error))
        output = bytearray()

        async def read(source: trio.abc.ReceiveStream) -> None:
            while data := await receive(source):
                output.extend(data[: _RESULT_BYTES_MAX - len(output)])

        code = -1
        try:
            with trio.move_on_after(float(dict(query)["timeout"])):
                async with trio.open_nursery() as nursery:
                    await command.stdin.aclose()
                    nursery.start_soon(read, command.stdout)
                    if command.stderr is not None:
                        nursery.start_soon(read, command.stderr)
                    code = await command.wait()
                    nursery.cancel_scope.deadline = trio.current_time() + DRAIN_S
        finally:
            command.signal("kill")
            with trio.CancelScope(shield=True):
                await command.aclose()
        return _respond(code, output.decode(errors="replace"))

    async def _run(
        self, request: Request, wanted: set[str], argv: list[str] | None, stream: Stream, received: bytes
    ) -> None:
        names = {"error", *wanted.intersection({"stdin", "stdout", "stderr"})}
        if "tty" in wanted:
            names = (names - {"stderr"}) | {"resize"}
        if not self._accepts_clients:
            return  # the client gets an error, and reads the log instead
        self._attached += argv is None
        try:
            async with open_channels(request, names, stream, received) as channels:
                if argv is None:
                    status = await self._attach(channels)
                else:
                    status = await self._execute(channels, argv, terminal="tty" in wanted, has_input="stdin" in wanted)
                await channels.send("error", orjson.dumps(status))
        finally:
            self._attached -= argv is None
            self._detached.set()

    async def end_attached(self) -> None:
        """Send the end of the main command to the attached clients, and wait until they have it."""
        assert self.main is not None, "it has ended"
        self.main.ended.set()
        with trio.move_on_after(_DETACH_TIMEOUT_S):
            while self._attached:
                self._detached = trio.Event()
                await self._detached.wait()
        self._accepts_clients = False

    async def _execute(self, channels: Channels, argv: list[str], *, terminal: bool, has_input: bool) -> Object:
        """Run a command for a client. Returns its Status."""
        environment = {**self._environment, **({"TERM": "xterm"} if terminal else {})}
        try:
            command = await self._container.start(
                argv, environment=environment, directory=self._directory, terminal=terminal
            )
        except OSError as error:
            text = describe_start_error(argv, error) + "\n"
            await channels.send("stdout" if terminal else "stderr", text.encode())
            return _failure(text, 127 if isinstance(error, FileNotFoundError) else 126)
        if not has_input and not terminal:
            await command.stdin.aclose()
        try:
            async with trio.open_nursery() as nursery:
                nursery.start_soon(_copy_input, channels, command, nursery.cancel_scope)
                async with trio.open_nursery() as outputs:
                    outputs.start_soon(_copy_output, command.stdout, "stdout", channels)
                    if command.stderr is not None:
                        outputs.start_soon(_copy_output, command.stderr, "stderr", channels)
                    code = await command.wait()
                    outputs.cancel_scope.deadline = trio.current_time() + DRAIN_S
                nursery.cancel_scope.cancel()
        finally:
            command.signal("kill")  # the client has disconnected
            with trio.CancelScope(shield=True):
                await command.aclose()
        return _SUCCESS if code == 0 else _failure(f"command terminated with exit code {code}", code)

    async def _attach(self, channels: Channels) -> Object:
        """Connect a client with the command of the container. Returns a Status when that has ended."""
        if self.main is None:
            return _failure("this container has no input and output; use kubectl logs", 1)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_copy_input, channels, self.main.command, nursery.cancel_scope)
            await self.main.follow(channels)
            nursery.cancel_scope.cancel()
        return _SUCCESS


async def _copy_input(channels: Channels, command: Command, session: trio.CancelScope) -> None:
    """Pass input to a command. Cancels the session when the client disconnects."""
    while (received := await channels.receive()) is not None:
        name, data = received
        try:
            if name == "resize" and data:
                size = orjson.loads(data)
                command.resize(int(size["Width"]), int(size["Height"]))
            elif name == "stdin" and data:
                await command.stdin.send_all(data)
            elif name == "stdin" and command.stderr is not None:  # closing a terminal would also end its output
                await command.stdin.aclose()
        except (trio.BrokenResourceError, trio.ClosedResourceError):
            pass  # the command no longer reads
    session.cancel()


async def _copy_output(source: trio.abc.ReceiveStream, output: Output, channels: Channels) -> None:
    while data := await receive(source):
        await channels.send(output, data)


def _respond(code: int, output: str) -> Response:
    return Response(200, msgspec.json.encode(CommandResult(code, output)), "application/json")


_SUCCESS: Object = {"metadata": {}, "status": "Success"}


def _failure(message: str, code: int) -> Object:
    """The Status from which kubectl takes its exit code."""
    causes = [{"reason": "ExitCode", "message": str(code)}]
    return {
        "metadata": {},
        "status": "Failure",
        "message": message,
        "reason": "NonZeroExitCode",
        "details": {"causes": causes},
    }
