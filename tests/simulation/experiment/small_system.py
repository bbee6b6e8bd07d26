"""A third system under test: one server that keeps a text, and one client.

It needs two entries: `SmallRules` in `ha.spec.systems.RULES`, and `SMALL` in `ha.systems.SYSTEMS`.
"""

from contextlib import aclosing, nullcontext, suppress
from itertools import count
from typing import Literal

import msgspec
import trio

from ha.check.checker import CheckResult
from ha.check.violation import Violation
from ha.http import Client, HttpError, Response, serve
from ha.spec import Topology
from ha.spec.problems import Problem, SpecError
from ha.spec.systems import Rules
from ha.spec.targets import Selector, Targets
from ha.system import NodePlan, Supervisor, poll_ready
from ha.workload.recorder import Reply
from ha.world import Address


class SmallFile(msgspec.Struct, forbid_unknown_fields=True):
    name: str
    storage: Literal["durable", "volatile"]


class SmallRules(Rules):
    kind = "Small"
    struct = SmallFile
    marker = "storage"

    @staticmethod
    def topology_of(fields):
        return Topology(name=fields.name, nodes=[], other_system="small", other_fields=msgspec.to_builtins(fields))

    def fields(self):
        return msgspec.convert(self.topology.other_fields, SmallFile)

    def node_roles(self):
        return {"server-1": "server"}

    def selectors(self):
        return {"all": Selector(), "server": Selector(role="server")}

    def check_topology(self, report):
        """The types of `SmallFile` suffice."""

    def check_experiment(self, spec, report):
        for i, workload in enumerate(spec.workloads):
            if workload.type != "create":
                report(f"workloads[{i}].type", f"found {workload.type!r}", allowed="create")

    def check_options(self, options, file):
        if given := [name for name, value in options.items() if value]:
            raise SpecError(Problem(file=file, field=f"--{name}", message="does not apply") for name in given)


async def server(host, config, *, task_status):
    """PUT /KEY stores the body, and GET /KEY returns it. Unless the configuration is "durable", only in memory."""
    values = {}

    async def handle(request):
        key = request.path[1:]
        if request.method == "PUT":
            values[key] = request.body
            if config == "durable":
                await host.disk.replace(key, request.body)
        with suppress(FileNotFoundError):
            return Response(200, values.get(key) or host.disk.read(key))
        return Response(200)

    await serve(await host.net.listen(80), handle, task_status=task_status)


class Writer:
    """The driver of the only workload: writes new keys."""

    def __init__(self, context, address):
        self._context, self._client, self._keys = context, Client(context.host.net, address), []

    async def set_up(self):
        pass

    async def run(self, arrivals, until):
        for key in map(str, count()):
            if not await arrivals.wait(until):
                return
            self._keys.append(key)
            await self._invoke("write", "PUT", key, f"value {key}")

    async def read_back(self):
        return [await self._invoke("read", "GET", key) for key in self._keys]

    async def _invoke(self, type_, method, key, value=None):
        begun = self._context.recorder.begin(self._context.name, 0, type_, key, value=value)
        try:
            response = await self._client.request(method, f"/{key}", body=(value or "").encode(), timeout_s=1)
            reply = Reply(outcome="ok", value=response.body.decode() or None)
        except HttpError as error:
            reply = Reply(outcome="fail" if error.definite else "info", error=str(error))
        return self._context.recorder.complete(begun, reply)


def values_match_keys(run):
    wrong = [read for read in run.final_reads if read.value not in (None, f"value {read.key}")]
    yield CheckResult("convergence", "each key has its own value", [Violation(str(read)) for read in wrong])


class SmallSystem:
    """The `System`, its `Running` and its `Selection` in one."""

    programs, checkers, voters, credentials, ready_limit_s = (), (values_match_keys,), (), {}, 5.0

    def instrument(self, *_):
        return nullcontext()

    def deploy(self, world, topology, *_):
        (name,) = topology.node_roles
        self._targets = Targets.of(topology)
        self._address = Address(world.address(name), 80)
        node = NodePlan(
            name=name,
            role="server",
            address=self._address.ip,
            process="server",
            program=f"{__name__}:server",
            config=msgspec.json.encode(topology.rules.fields().storage),
            components=["server"],
        )
        self.supervisor = Supervisor(world, {name: node}, backoff_s=0.1, backoff_max_s=0.1)
        return self

    async def wait_ready(self, host, *, timeout_s, on_wait=lambda _: None):
        async def probe():
            async with aclosing(Client(host.net, self._address)) as client:
                try:
                    await client.request("GET", "/ready", timeout_s=1)
                except HttpError as error:
                    return [str(error)]
            return []

        await poll_ready(probe, timeout_s, on_wait)

    def view(self, _host):
        return self

    async def select(self, select):
        return self._targets.candidates(select)

    def driver(self, context):
        return Writer(context, self._address)

    async def observe(self, *_):
        await trio.sleep_forever()

    async def inspect(self, *_):
        pass


SMALL = SmallSystem()
