"""The true state of a simulation over time, read from the simulated world and not from any record of the run."""

from __future__ import annotations

from itertools import groupby, permutations
from typing import NamedTuple

import trio

from ha.cluster.system import KUBERNETES
from ha.experiment.simulation import run_scenario
from ha.world import SlowDisk

STEP_S = 0.01


class State(NamedTuple):
    """Processes are (node, name). `hung`: the members whose disk hangs."""

    running: frozenset
    starting: frozenset
    frozen: frozenset
    cut: frozenset
    hung: frozenset

    def works(self, node, process):
        return (node, process) in self.running and (node, process) not in self.frozen | self.starting

    def connects(self, a, b):
        return (a, b) not in self.cut and (b, a) not in self.cut


class Truth:
    """Simulates a scenario. `run` is what ha reports. Times are those of the run."""

    def __init__(self, scenario, seed):
        self.scenario = scenario
        self.nodes = list(scenario.topology.node_roles)
        self.samples = []
        self.run, _ = run_scenario(KUBERNETES, scenario, seed=seed, inspect=self._begin)
        self.components = {node.name: node.components for node in self.run.result.nodes}

    def _begin(self, world, _steering):
        self.logs = world.logs
        send_signal = world.send_signal

        def signal_and_sample(*arguments):
            """Between two faults a process may work for less than a step."""
            signalled = send_signal(*arguments)
            self._sample(world)
            return signalled

        world.send_signal = signal_and_sample
        world._nursery.start_soon(self._keep_sampling, world)

    async def _keep_sampling(self, world):
        while True:
            self._sample(world)
            await trio.sleep(STEP_S)

    def _sample(self, world):
        running = frozenset((node, one.name) for node in self.nodes for one in world.running(node))
        powered = {node for node in self.nodes if world.address(node) not in world.wire._silent}
        state = State(
            running,
            frozenset(name for name, process in world._processes.items() if process.is_starting),
            frozenset((node, name) for node in self.nodes for name in world.paused(node)),
            frozenset(link for link in permutations(powered, 2) if world.wire.is_cut(*map(world.address, link))),
            frozenset(
                one.disturbance.node for one in world.disturbances.imposed if isinstance(one.disturbance, SlowDisk)
            ),
        )
        self.samples.append((trio.current_time(), state))

    def between(self, start_s, end_s):
        return [state for at_s, state in self.samples if start_s <= at_s <= end_s]

    def spans(self, condition):
        """Return the (start, end) of each stretch of time in which a condition on the state holds."""
        stretches = [(holds, list(same)) for holds, same in groupby(self.samples, lambda one: condition(one[1]))]
        return [(same[0][0], same[-1][0]) for holds, same in stretches if holds]

    def hosts(self, component):
        return [node for node, components in self.components.items() if component in components]

    def can_write(self, state):
        """Report whether any write could succeed: it needs a quorum, an API server and the load balancer."""
        members = [node for node in self.hosts("etcd") if state.works(node, "etcd") and node not in state.hung]
        has_quorum = any(2 * sum(state.connects(a, b) for b in members) > len(self.hosts("etcd")) for a in members)
        front = [(component, self.hosts(component)) for component in ("kube-apiserver", "load-balancer")]
        return has_quorum and all(any(state.works(node, name) for node in nodes) for name, nodes in front if nodes)

    def is_intact(self, state):
        """Report whether everything that serves writes works."""
        path = ("etcd", "kube-apiserver", "load-balancer")
        return not state.cut and not state.hung and all(state.works(n, name) for name in path for n in self.hosts(name))

    def logged(self, process, message):
        """Return the time and node of each log line that begins with a message."""
        return [(at_s, node) for at_s, node, name, line, _ in self.logs if name == process and line.startswith(message)]
