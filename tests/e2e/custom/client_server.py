"""Runs the process of the clients on a loopback address that no other test uses."""

import signal
import subprocess
from contextlib import asynccontextmanager
from types import SimpleNamespace

import trio

from ha.custom.clients.classes import server_command
from ha.custom.workloads import Deployment
from ha.custom.workloads.sessions import Session
from ha.spec.custom.system import ClientSpec, RoleSpec, SystemSpec
from ha.world.real.network import LoopbackNetwork

PATIENT_S = 60.0


def system_of(type_, *promises, here=".", **client):
    roles = {"server": RoleSpec(command=["true"])}
    spec = ClientSpec(type=type_, timeout_s=PATIENT_S, **client)
    return SystemSpec(name="test", roles=roles, client=spec, promises=list(promises or ["durable"]), here=str(here))


async def wait_listening(address):
    with trio.fail_after(PATIENT_S):
        while True:
            try:
                return await (await LoopbackNetwork(address.ip).dial(address)).aclose()
            except ConnectionRefusedError:
                await trio.sleep(0.05)


@asynccontextmanager
async def running(argv, address, stop=signal.SIGKILL, **options):
    """Run a program, from when it listens."""
    process = await trio.lowlevel.open_process(list(map(str, argv)), stdin=subprocess.DEVNULL, **options)
    try:
        await wait_listening(address)
        yield process
    finally:
        process.send_signal(stop)
        with trio.CancelScope(shield=True):
            await process.wait()


@asynccontextmanager
async def sessions(ip, system):
    """Yield a function that returns a new client of the node at `ip`. It may get other settings of the same type."""
    world, host, opened = SimpleNamespace(address=lambda _: ip), SimpleNamespace(net=LoopbackNetwork(ip)), []

    def new(other=system):
        opened.append(Session(Deployment(world, other, None), host, 0))
        return opened[-1]

    address = Deployment(world, system, None).server
    argv, env = server_command(system, "serve", ip, str(address.port))
    async with running(argv, address, env=env):
        try:
            yield new
        finally:
            for session in opened:
                await session.kill()
