from contextlib import asynccontextmanager

import pytest
import trio

from ha.cluster.poll_pace import PollPace
from ha.concurrency import background, gather
from ha.history import BackendChange, ComponentExit, FaultEvent, MemberSample, PhaseEvent, ReadyChange, StepBegin

pytestmark = pytest.mark.usefixtures("autojump_clock")

POLL_S = 0.025
SUBJECTS = ("members", "load-balancer", "api-servers")


def member(node, leader):
    return MemberSample(at_s=0, member=node, node=node, reachable=True, term=1, leader=leader)


def fault(kind, action="inject"):
    return FaultEvent(at_s=0, index=0, action=action, fault=kind, target="a", nodes=["a"])


HEALTHY = [
    PhaseEvent(at_s=0, phase="faults"),
    *(member(node, "a") for node in "abc"),
    *(ReadyChange(at_s=0, node=node, ready=True) for node in "abc"),
    *(BackendChange(at_s=0, backend=node, up=True, reason="") for node in "abc"),
]
KILLED = [
    *HEALTHY,
    fault("kill"),
    ComponentExit(at_s=0, node="a", process="kube-apiserver", pid=1, code=None, signal=9),
    MemberSample(at_s=0, member="a", node="a", reachable=False),
]
ELECTED = [member("b", "b"), member("c", "b")]
EJECTED = BackendChange(at_s=0, backend="a", up=False, reason="")


@asynccontextmanager
async def pace_after(events, is_injecting=lambda: False):
    pace = PollPace(events, is_injecting, poll_s=POLL_S)
    async with background(pace.run):
        await trio.sleep(10)
        yield pace


async def rest_s(pace, subject):
    begun_s = trio.current_time()
    await pace.rest(subject, paused_s=POLL_S)
    return trio.current_time() - begun_s


@pytest.mark.parametrize(
    ("events", "quick"),
    [
        pytest.param([PhaseEvent(at_s=0, phase="up")], (), id="boot"),
        pytest.param(HEALTHY, ("api-servers",), id="a busy machine must show before the first fault"),
        pytest.param(KILLED, ("members", "load-balancer"), id="both times are due"),
        pytest.param([*KILLED, *ELECTED], ("load-balancer",), id="ejection is due"),
        pytest.param([*KILLED, EJECTED], ("members",), id="election is due"),
        pytest.param([*KILLED, EJECTED, member("b", None), member("c", None)], ("members",), id="no leader"),
        pytest.param([*KILLED, *ELECTED, EJECTED], (), id="failover is complete"),
        pytest.param([*HEALTHY, fault("slow-disk")], SUBJECTS, id="a lasting fault can act late"),
        pytest.param([*HEALTHY, fault("slow-disk"), fault("slow-disk", "undo")], (), id="it has ended"),
        pytest.param([*HEALTHY, StepBegin(at_s=0, index=0, step="run")], SUBJECTS, id="step"),
    ],
)
async def test_polls_are_quick_only_while_a_change_can_be_due(events, quick):
    async with pace_after(events) as pace:
        rests_s = await gather(lambda subject: rest_s(pace, subject), SUBJECTS)
    assert rests_s == pytest.approx([0 if subject in quick else 0.25 - POLL_S for subject in SUBJECTS])


async def test_a_rest_ends_within_one_poll_after_an_injection_begins():
    async with pace_after(HEALTHY, lambda: trio.current_time() >= 10.06) as pace:
        assert 0.06 <= await rest_s(pace, "members") <= 0.06 + POLL_S
