"""A cluster in a world: boots its nodes, waits until they are ready, and switches them off.

It also acts as the init system of each node: it starts the first process (the kubelet or the load balancer) and
restarts it when it exits, as systemd does for kubeadm (``Restart=always``). The kubelet starts everything else. A node
that was switched off stays off until it is booted.

Faults keep processes paused or down with `hold` and `release`. All faults of a cluster share these holds
(`ha.world.holds`), so the end of one fault does not end another.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextlib import aclosing, suppress
from math import inf

import trio

from ha.cluster.plan import Plan
from ha.cluster.view import is_api_server_ready, member_status
from ha.etcd.client import EtcdClient
from ha.etcd.errors import EtcdError
from ha.http import Client, HttpError
from ha.kube.client import KubeClient
from ha.kube.conditions import condition_status
from ha.kube.errors import ApiError
from ha.kube.kinds import CONFIG_MAP, NODE, Object
from ha.kube.taints import UNINITIALIZED, has_taint
from ha.world import Evidence, HoldKind, Holds, Host, NotAttestedError, ProcessInfo, Signal, World

_POLL_MIN_S = 0.02
_POLL_MAX_S = 0.5
_POLL_SHARE = 0.05
"""The poll interval is this share of the time waited so far."""
_PROBE_KEY = b"ha-ready"


class NotReadyError(Exception):
    """The cluster was not ready in time. The message lists what was missing."""


class _Clients:
    """Clients of the components. They keep their connections between polls, because TLS handshakes are expensive."""

    def __init__(self, host: Host, plan: Plan) -> None:
        self._members = {node: Client(host.net, address) for node, address in plan.members.items()}
        self._api_servers = {node: Client(host.net, address) for node, address in plan.api_servers.items()}
        self.endpoint = plan.endpoint and KubeClient(host.net, plan.endpoint, user_agent="ha-cluster", timeout_s=1.0)

    async def unready(self, nodes: Collection[str]) -> list[str]:
        unready = []
        for node, client in self._members.items():
            if node in nodes and (problem := await _member_problem(client)):
                unready.append(f"the etcd member on {node} {problem}")
        for node, client in self._api_servers.items():
            if node in nodes and not await is_api_server_ready(client, timeout_s=1.0):
                unready.append(f"kube-apiserver on {node} is not ready")
        return unready

    async def aclose(self) -> None:
        for client in (*self._members.values(), *self._api_servers.values()):
            await client.aclose()
        if self.endpoint is not None:
            await self.endpoint.aclose()


class Cluster:
    """Boots and stops the nodes of a plan. `supervise` must run as long as the cluster does."""

    def __init__(self, world: World, plan: Plan) -> None:
        self.world = world
        self.plan = plan
        self._off = set(plan.nodes)
        self._holds = dict.fromkeys(plan.nodes, Holds())
        self._without_proxy = plan.kubernetes_nodes
        """The nodes on which kube-proxy has not been seen yet."""

    async def boot(self, node: str) -> ProcessInfo:
        """Switch a node on. Returns its first process."""
        spec = self.plan.nodes[node]
        process = await self.world.boot(node, spec.process, spec.program, spec.config)
        if not self._holds[node].keep("down", None):  # else a fault has switched it off meanwhile
            self._off.discard(node)
        return process

    async def boot_all(self) -> None:
        """Boot all nodes concurrently."""
        async with trio.open_nursery() as nursery:
            for node in self.plan.nodes:
                nursery.start_soon(self.boot, node)

    async def power_off(self, node: str) -> Evidence:
        """Kill all processes of a node at once, as a power failure does."""
        self._off.add(node)
        return await self.world.signal(node, "kill")

    async def shut_down(self, node: str, *, process: str | None = None, grace_s: float = inf) -> Evidence:
        """Terminate all processes of a node, or one. Raises LookupError when none is running.

        Kills those that do not exit within `grace_s` or the limit of `World.signal`. Kills paused ones at once, because
        they cannot handle SIGTERM.
        """
        if process is None:
            self._off.add(node)  # first, so that the kubelet is not restarted
        running = await self._pids(node, process)
        if not running:
            raise LookupError(f"no process {process!r} runs on {node}" if process else f"no process runs on {node}")
        killed = [name for name in running if self._holds[node].keep("paused", name)]
        await self._kill(node, killed)
        if len(killed) < len(running):
            with trio.move_on_after(grace_s), suppress(NotAttestedError, LookupError):  # the process table decides
                await self.world.signal(node, "terminate", process=process)
        left = [name for name, pid in (await self._pids(node, process)).items() if not process or pid == running[name]]
        await self._kill(node, left)
        return {"signal": "SIGKILL" if killed or left else "SIGTERM", "exited": running}

    async def _pids(self, node: str, process: str | None) -> dict[str, int]:
        return {info.name: info.pid for info in await self.world.processes(node) if process in (None, info.name)}

    async def _kill(self, node: str, processes: Collection[str]) -> None:
        for process in processes:
            with suppress(LookupError):  # it has exited meanwhile
                await self.world.signal(node, "kill", process=process)

    async def signal(self, node: str, signal: Signal, *, process: str | None = None) -> Evidence:
        """Signal one process of a node, or all of them. See `World.signal`."""
        return await self.world.signal(node, signal, process=process)

    async def supervise(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Restart the first process of a node when it exits, after the configured back-off."""
        exits = self.world.exits()
        task_status.started()
        async with trio.open_nursery() as nursery:
            async for node, exited in exits:
                if node in self.plan.nodes and exited.name == self.plan.nodes[node].process and node not in self._off:
                    nursery.start_soon(self._restart, node)

    async def _restart(self, node: str) -> None:
        spec = self.plan.nodes[node]
        await trio.sleep(self.plan.topology.timings.container_backoff)
        running = {process.name for process in await self.world.processes(node)}
        if node not in self._off and spec.process not in running:
            with suppress(ValueError):  # a fault keeps it down, or another boot has started it meanwhile
                await self.world.boot(node, spec.process, spec.program, spec.config)

    # --- holds

    async def hold(self, kind: HoldKind, node: str, process: str | None) -> None:
        """Place a hold on a process, or with None on a node. The caller then signals the processes that run."""
        self._holds[node] = self._holds[node].added(kind, process)
        await self.world.set_holds(node, self._holds[node])

    async def release(self, kind: HoldKind, node: str, process: str | None) -> Evidence:
        """Release one hold. Resume or boot what no other hold covers. The kubelet starts its containers itself."""
        self._holds[node] = self._holds[node].released(kind, process)
        await self.world.set_holds(node, self._holds[node])
        if self._holds[node].keep(kind, process):
            return {"still": f"{kind} by another fault"}
        if kind == "paused":
            try:
                return await self.world.signal(node, "resume", process=process)
            except LookupError:
                return {"still": "down"}
        return await self._start_first(node) if process in (None, self.plan.nodes[node].process) else {}

    async def _start_first(self, node: str) -> Evidence:
        """Start the first process of a node, unless it runs or is held down."""
        name = self.plan.nodes[node].process
        try:
            started = await self.boot(node)
        except ValueError:
            if self._holds[node].keep("down", name):
                return {"still": "down by another fault"}
            running = await self._pids(node, name)
            if not running:
                raise
            self._off.discard(node)
            return {"booted": running}
        return {"booted": {started.name: started.pid}}

    def is_held(self, node: str, process: str | None) -> bool:
        """Report whether a hold keeps a process from starting to run: its own, or one on the kubelet that starts it."""
        names = (process, self.plan.nodes[node].process)
        return any(self._holds[node].keep(kind, name) for kind in ("paused", "down") for name in names)

    # --- readiness

    async def wait_ready(
        self, host: Host, *, timeout_s: float, on_wait: Callable[[str], None] = lambda _missing: None
    ) -> None:
        """Wait until all nodes that are on are ready. Raises NotReadyError. `on_wait` is called with what is missing.

        Every etcd member must be a voter and have a leader, every API server must pass /readyz, every Node must be
        Ready, and the endpoint must accept a write. Without a control plane, the store must accept a write.
        kube-proxy must have started once on every Node.

        The API servers also work while one member of an external etcd is down, so each member is queried directly.
        Nodes stay Ready for their grace period after the store fails, so only a write shows that it works.
        """
        problems, started_s = ["the cluster did not respond at all"], trio.current_time()
        async with aclosing(_Clients(host, self.plan)) as clients:
            with trio.move_on_after(timeout_s):
                while problems := await self._problems(host, clients):
                    on_wait(problems[0])
                    waited_s = trio.current_time() - started_s
                    await trio.sleep(min(max(_POLL_MIN_S, waited_s * _POLL_SHARE), _POLL_MAX_S))
                return
        raise NotReadyError(f"not ready after {timeout_s:g} s: " + "; ".join(problems))

    async def unready(self, host: Host, nodes: Collection[str]) -> list[str]:
        """Describe the etcd members and API servers on these nodes that are not ready."""
        async with aclosing(_Clients(host, self.plan)) as clients:
            return await clients.unready(nodes)

    async def _problems(self, host: Host, clients: _Clients) -> list[str]:
        """Describe what is not ready."""
        unready = await clients.unready(self.plan.nodes.keys() - self._off)
        if unready:
            return unready
        if clients.endpoint is None:
            return await self._store_problems(host)
        try:
            problems = self._node_problems((await clients.endpoint.list(NODE)).items) or await self._proxy_problems()
            if not problems:
                await _write(clients.endpoint)
        except (HttpError, ApiError) as error:
            return [f"the control-plane endpoint {self.plan.endpoint} does not serve: {error}"]
        return problems

    def _node_problems(self, nodes: list[Object]) -> list[str]:
        by_name = {node["metadata"]["name"]: node for node in nodes}
        problems = []
        for name in self.plan.kubernetes_nodes:
            node = by_name.get(name)
            if name in self._off:
                continue
            if condition_status(node, "Ready") != "True":
                problems.append(f"Node {name} is not Ready")
            if node is not None and has_taint(node, UNINITIALIZED):
                problems.append(f"the cloud-controller-manager has not initialized Node {name}")
        return problems

    async def _proxy_problems(self) -> list[str]:
        for node in list(self._without_proxy):
            if any(process.name == "kube-proxy" for process in await self.world.processes(node)):
                self._without_proxy = [other for other in self._without_proxy if other != node]
        return [f"kube-proxy has not started on {node}" for node in self._without_proxy if node not in self._off]

    async def _store_problems(self, host: Host) -> list[str]:
        members = [address for node, address in self.plan.members.items() if node not in self._off]
        client = EtcdClient(host.net, members, timeout_s=1.0)
        try:
            await client.put(_PROBE_KEY, b"")
            await client.delete_range(_PROBE_KEY)
        except EtcdError as error:
            return [f"the store does not serve: {error}"]
        finally:
            await client.aclose()
        return []


async def _write(client: KubeClient) -> None:
    """Create and delete an object. Raises ApiError, HttpError."""
    created = await client.create(CONFIG_MAP, {"metadata": {"generateName": "ha-ready-"}}, "kube-system")
    await client.delete(CONFIG_MAP, created["metadata"]["name"], "kube-system")


async def _member_problem(client: Client) -> str:
    """Return why an etcd member is not ready, or an empty string."""
    status = await member_status(client, timeout_s=1.0)
    if status is None:
        return "does not respond"
    if status.leader_id in ("", "0"):
        return "has no leader"
    return "is a learner" if status.is_learner else ""
