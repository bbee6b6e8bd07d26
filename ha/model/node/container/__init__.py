"""The process of a container: runs its command and ends with its exit code.

    images of ours    ``pause``, ``nginx`` and ``agnhost`` are functions in `programs`
    other commands    are programs of the machine, in the file system of the container (`ha.world.Container`)

`sessions` serves ``kubectl exec`` and ``attach``. What a command writes appears in the log of this process, in
lines that `ha.model.node.container.output` marks.
"""

from __future__ import annotations

from functools import partial
from pathlib import PurePosixPath

import msgspec
import trio

from ha import http
from ha.model.node.container.output import DRAIN_S, copy_output, describe_start_error, write
from ha.model.node.container.programs import FILES, NGINX_FILES, PROGRAMS, Context, serve_nginx_on_demand
from ha.model.node.container.sessions import MainCommand, SessionServer
from ha.world import Container, ContainerSpec, Host

_CANNOT_START = 128


class Config(ContainerSpec, frozen=True, forbid_unknown_fields=True, kw_only=True):
    argv: list[str]
    environment: dict[str, str] = msgspec.field(default_factory=dict)
    files: dict[str, str] = msgspec.field(default_factory=dict)
    """The content of additional files, by path."""
    has_nginx: bool = False
    stdin: bool = False
    terminal: bool = False


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run the command. Raises SystemExit with its exit code."""
    files = {
        **FILES,
        **(NGINX_FILES if config.has_nginx else {}),
        "/etc/hostname": f"{config.host_name}\n".encode(),
        **{path: text.encode() for path, text in config.files.items()},
    }
    container = host.processes.container(config, files)
    sessions = SessionServer(container, config.environment, config.directory)
    listener = await host.processes.listen()
    code: int | None = None
    try:
        async with trio.open_nursery() as nursery:
            if listener is not None:
                nursery.start_soon(partial(http.serve, listener, sessions.handle, log=host.log))
            task_status.started()
            program = PROGRAMS.get(PurePosixPath(config.argv[0]).name)
            context = Context(host, container, config)
            if program is not None:
                code = await program(context, config.argv[1:])
            else:
                if config.has_nginx:
                    nursery.start_soon(serve_nginx_on_demand, context)
                code = await _run_command(host, container, config, sessions)
            nursery.cancel_scope.cancel()
    finally:
        if sessions.main is not None:
            code = sessions.main.code  # also when this process was terminated
        if code is not None:
            raise SystemExit(code)


async def _run_command(host: Host, container: Container, config: Config, sessions: SessionServer) -> int:
    """Run a command of the machine, and terminate it when this process is terminated. Returns its exit code."""
    try:
        command = await container.start(
            config.argv, environment=config.environment, directory=config.directory, terminal=config.terminal
        )
    except OSError as error:
        write(describe_start_error(config.argv, error), "stderr", host.log)
        return _CANNOT_START
    main = sessions.main = MainCommand(command, expects_client=config.stdin)
    if not config.stdin:
        await command.stdin.aclose()
    ended = trio.Event()

    async def run() -> None:
        with trio.CancelScope(shield=True):  # a terminated command may take its time
            async with trio.open_nursery() as nursery:
                nursery.start_soon(copy_output, command.stdout, "stdout", host.log, main.publish)
                if command.stderr is not None:
                    nursery.start_soon(copy_output, command.stderr, "stderr", host.log, main.publish)
                main.code = await command.wait()
                nursery.cancel_scope.deadline = trio.current_time() + DRAIN_S
            await sessions.end_attached()
        ended.set()

    async with trio.open_nursery() as nursery:
        nursery.start_soon(run)
        try:
            await ended.wait()
        except trio.Cancelled:
            command.signal("terminate")
            raise
    assert main.code is not None, "it has ended"
    return main.code
