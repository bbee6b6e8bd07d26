"""Runs the ``commands`` of a System as faults.

They run like the command of a step, in a separate process of the node. So they outlive the program, and can stop and
start it with ``service``. The only evidence is the exit code: ha cannot know what a command is meant to do.
"""

from __future__ import annotations

from collections import defaultdict
from functools import partial

import trio

from ha.custom.supervisor import SystemSupervisor
from ha.experiment.commands import run_command
from ha.experiment.output import Output
from ha.experiment.services import Services
from ha.spec import Step, SystemSpec, Topology
from ha.spec.custom.templates import expand
from ha.system import EventLog, Running, StepCall, StepFailedError
from ha.system.protocols import MachineLimitError
from ha.system.supervisor import UserCommand
from ha.world import Evidence, NotAttestedError

_PROCESS = "fault_command"
_OUTPUT_CHARACTERS = 200


def user_commands(running: Running, supervisor: SystemSupervisor, system: SystemSpec) -> dict[str, UserCommand]:
    services, locks = Services(supervisor, lambda _: None), defaultdict[str, trio.Lock](trio.Lock)

    async def run(script: str, node: str) -> Evidence:
        if supervisor.held_as(node) == "paused":
            raise LookupError(f"{node} is paused, so no command can run on it")
        step, output = Step(run=expand(script, supervisor.scopes[node]), here=system.here), Output()
        topology, control = Topology.of_system(system), partial(services.control, node)
        async with locks[node], supervisor.world.client("commands") as host:
            call = StepCall(host, EventLog(lambda _: None, trio.current_time), step, [node], write=output.write)
            try:
                await run_command(running, topology, call, lambda _: control, (), process=_PROCESS)
            except MachineLimitError as error:
                raise NotAttestedError(str(error)) from error
            except StepFailedError as error:
                raise NotAttestedError(f"{error}: {_end(output)}".removesuffix(": ")) from error
        return {"exit_code": 0, "output": _end(output)}

    return {
        name: UserCommand(partial(run, one.run), partial(run, one.undo) if one.undo else None)
        for name, one in system.commands.items()
    }


def _end(output: Output) -> str:
    return " ".join(output.without_secrets.split())[-_OUTPUT_CHARACTERS:]
