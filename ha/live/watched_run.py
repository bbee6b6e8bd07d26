"""Shows an experiment in the browser while it runs. The page has no buttons: the experiment injects the faults."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from time import time  # noqa: TID251  (shown to people)

import trio
from msgspec.structs import replace

from ha.experiment.recording import Listener
from ha.history import Event, Operation
from ha.history.result import NodeRecord
from ha.live.observations import Observations
from ha.live.presentation import presentation_for
from ha.live.server import PORT, Server
from ha.spec import Scenario
from ha.spec.targets import Targets, added_nodes
from ha.world import Listener as NetworkListener
from ha.world.real.network import LoopbackNetwork

_ADDRESS = "127.0.0.1"
_PORTS = range(PORT, PORT + 20)


async def watch(
    scenario: Scenario,
    directory: Path,
    listener: Listener,
    on_ready: Callable[[str], None],
    *,
    task_status: trio.TaskStatus[Listener],
) -> None:
    """Serve the page of a run until cancelled. Starts when somebody has opened it.

    The result is the listener for the run, which passes everything on to `listener`. `on_ready` receives the address.
    """
    begin = trio.current_time()

    def now_s() -> float:
        return trio.current_time() - begin

    topology = scenario.topology
    nodes = [
        NodeRecord(name=name, role=node.role, address="", components=list(node.components))
        for name, node in Targets.of(topology).nodes.items()
    ]
    added = added_nodes(topology, scenario.experiment.steps)
    for name, role in added.items():
        like = next((node.components for node in nodes if node.role == role), ["etcd"])
        nodes.append(NodeRecord(name=name, role=role, address="", components=like))
    seen = Observations(nodes, presentation_for(topology), is_sparse=False, unused=added)
    server = Server(topology, seen, title=scenario.name, logs=directory / "logs", now_s=now_s, wall_clock=time)
    port, connections = await _listen()
    on_ready(f"http://{_ADDRESS}:{port}/")
    async with trio.open_nursery() as nursery:
        nursery.start_soon(server.run, connections)
        await server.wait_opened()
        task_status.started(_Tee(seen, listener, now_s))


async def _listen() -> tuple[int, NetworkListener]:
    """Listen on the first free port. Raises OSError if there is none."""
    network = LoopbackNetwork(_ADDRESS)
    for port in _PORTS:
        try:
            return port, await network.listen(port)
        except OSError:
            if port == _PORTS[-1]:
                raise
    raise AssertionError("the last port returns or raises")


class _Tee:
    """Passes the record of a run to its page and to another listener. The clock of the page began earlier."""

    def __init__(self, seen: Observations, other: Listener, now_s: Callable[[], float]) -> None:
        self._seen = seen
        self._other = other
        self._now_s = now_s
        self._earlier_s: float | None = None

    def operation(self, operation: Operation) -> None:
        self._other.operation(operation)
        shift_s = self._earlier_s or 0.0
        completed_s = None if operation.completed_s is None else operation.completed_s + shift_s
        due_s = None if operation.due_s is None else operation.due_s + shift_s
        invoked_s = operation.invoked_s + shift_s
        self._seen.operation(replace(operation, due_s=due_s, invoked_s=invoked_s, completed_s=completed_s))

    def event(self, event: Event) -> None:
        self._other.event(event)
        if self._earlier_s is None:  # the first event is recorded as soon as it happens
            self._earlier_s = self._now_s() - event.at_s
        self._seen.event(replace(event, at_s=event.at_s + self._earlier_s))
