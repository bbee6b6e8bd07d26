"""Faults that are timed by events and by each other. In the small world, a line is logged `moment_s` into a wait."""

from contextlib import asynccontextmanager
from random import Random
from types import SimpleNamespace

import pytest
import trio

from ha.chaos import Injector
from ha.check.exits import end_of
from ha.experiment.judge import fault_records
from ha.spec import Fault, Target
from ha.spec.schedule import Moment
from ha.system import NotReadyError
from tests.unit.chaos.test_injector import Bench

pytestmark = pytest.mark.usefixtures("autojump_clock")


class Chain(Bench):
    """Its system needs 2 s without a fault to recover."""

    recovers = True

    async def wait_recovered(self):
        await trio.sleep(2)
        if not self.recovers:
            raise NotReadyError("stuck")

    async def run(self, *faults, moment_s=1.0, load_s=100.0):
        await self.cluster.boot_all()
        self.world.moment_s = moment_s
        self.injector = Injector(
            self.cluster,
            self.leaders,
            Random(1),
            emit=self._emit,
            now_s=trio.current_time,
            recovery=self,
            topology=self.plan.topology,
        )
        await self.injector.run(faults, load_s=load_s)
        self.records = fault_records(self.events)
        return [(one.entry, round(one.injected_s), round(end_of(one)), one.attested) for one in self.records]


def pause(select="worker-1", for_s=1.0, **fields):
    return Fault(fault="pause", target=Target(select=select), for_s=for_s, **fields)


async def test_a_chain_counts_from_the_previous_fault_and_ends_the_load():
    faults = pause(at_s=1, for_s=5), pause("previous", follows="start", at_s=1), pause(follows="end", at_s=4)
    assert await Chain().run(*faults) == [(0, 1, 6, True), (1, 2, 3, True), (2, 7, 8, True)]
    assert round(trio.current_time()) == 8


@pytest.mark.parametrize(("moment_s", "end_s", "has_fired"), [(2, 6, True), (20, 11, False)])
async def test_a_fault_lingers_after_its_moment_or_ends_at_its_limit(moment_s, end_s, has_fired):
    chain, fault = Chain(), pause(at_s=1, until="new-leader", for_s=10, linger_s=3)
    assert await chain.run(fault, moment_s=moment_s) == [(0, 1, end_s, True)]
    until = chain.records[0].until
    assert (until.has_fired, round(until.waited_s)) == (has_fired, min(moment_s, 10))


@pytest.mark.parametrize(("moment_s", "ends_s"), [(12, [12, 24]), (99, [15, 19])])
async def test_a_fixed_primary_is_waited_for_only_once(moment_s, ends_s):
    faults = [pause(for_s=None, until="new-leader", follows=follows) for follows in (None, "end")]
    assert [one[2] for one in await Chain().run(*faults, moment_s=moment_s)] == ends_s


async def test_a_chain_goes_on_after_a_missed_fault():
    faults = pause(when="election", within_s=3), pause("previous", follows="end"), pause(follows="start")
    assert await Chain().run(*faults, moment_s=9) == [(0, 3, 3, False), (1, 3, 3, False), (2, 3, 4, True)]


async def test_a_quiet_period_waits_for_all_faults_and_begins_again_after_another():
    faults = pause(for_s=5), pause(follows="start"), pause(follows="end", when="recovered"), pause(at_s=6)
    assert (await Chain().run(*faults))[-1] == (2, 9, 10, True)


async def test_a_system_that_does_not_recover_ends_the_chain():
    chain = Chain()
    chain.recovers = False
    faults = pause(), pause(follows="end", when="recovered"), pause(follows="end")
    assert await chain.run(*faults) == [(0, 0, 1, True), (1, 3, 3, False)]
    assert "stuck" in chain.injector.not_recovered.reason


async def test_a_quiet_period_names_the_nodes():
    chain, names = Chain(), ("old-follower-1", "old-follower-2", "old-followers")
    await chain.run(pause("old-leader", when="recovered"), *(pause(name, follows="end") for name in names))
    leader, first, second, both = (one.nodes for one in chain.records)
    assert leader == ["control-plane-2"]
    assert sorted(first + second) == both == ["control-plane-1", "control-plane-3"]


async def test_a_call_is_held_until_the_fault_has_taken_effect():
    chain = Chain()

    @asynccontextmanager
    async def hold_call(nodes, kind, count):
        yield {"node": nodes[-1]}
        chain.world.log.append(f"{kind} {count}")

    chain.world.power = SimpleNamespace(hold_call=hold_call)
    await chain.run(pause("trigger", when=Moment(rename=2)))
    assert chain.world.log[-3:] == ["pause control-plane-3", "rename 2", "resume control-plane-3"]
