"""The rules that hold for all components: work gets done, nothing is destroyed, hidden or repeated without cause."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from ha.cluster.system import KUBERNETES
from ha.cluster.workloads import chores
from ha.experiment.simulation import run_scenario
from ha.fuzz.cases import draw_root
from ha.fuzz.paths import Step
from ha.fuzz.tasks import Space
from ha.history import ChoreEnd, PodChange
from ha.http import ConnectionLost
from ha.model.controlplane.apiserver import registry
from ha.model.controlplane.controller_manager.cron_job import CronJobController
from ha.model.controlplane.controller_manager.endpoints import EndpointsController
from ha.model.controlplane.controller_manager.volume_protection import VolumeProtectionController
from ha.model.kube.election import LeaderElector
from ha.spec import Fault, Target
from ha.spec.load import load_topology


def _run(monkeypatch, *names, faults=()):
    if names:
        chosen = {name: chores.chores()[name] for name in names}
        monkeypatch.setattr(chores, "chores", lambda: chosen)
    root = draw_root(Space(topology=load_topology("single-node")), 1)
    path = replace(root, steps=(Step(seed=1, length_s=4, faults=faults),))
    scenario = path.scenario()
    without_rigs = replace(scenario.experiment, internals=["monitors"])
    return run_scenario(KUBERNETES, replace(scenario, experiment=without_rigs), seed=1)[0]


def _claim(run, checker):
    return next(claim for claim in run.result.claims if claim.checker == checker)


async def _nothing(*_):
    return None


@pytest.mark.slow
def test_the_controllers_finish_every_chore(monkeypatch):
    run = _run(monkeypatch)
    assert run.result.verdict == "pass", run.result.reason
    ends = {event.name: event.step for event in run.events if isinstance(event, ChoreEnd)}
    assert ends == {name: len(steps) for name, steps in chores.chores().items()}


def test_missing_work_a_needless_deletion_and_a_missing_refusal_are_violations(monkeypatch):
    monkeypatch.setattr(CronJobController, "_delete_history", _nothing)
    monkeypatch.setattr(VolumeProtectionController, "_is_used", _nothing)
    monkeypatch.setattr(registry, "_require_valid", lambda *_: None)
    run = _run(monkeypatch, "cron-job", "volumes", "api", "owners")
    assert run.result.convicted_by == ["chores"]
    ends = {event.name: (event.outcome, event.step) for event in run.events if isinstance(event, ChoreEnd)}
    assert ends == {"cron-job": ("late", 4), "volumes": ("late", 3), "api": ("wrong", 1), "owners": ("done", 5)}
    assert not any(isinstance(event, PodChange) and "chore" in event.namespace for event in run.events)


def test_a_job_that_a_wrong_clock_delays_is_no_violation(monkeypatch):
    ahead = Fault(fault="clock-offset", target=Target(select="control-plane"), at_s=0.0001, for_s=2, offset_s=3600)
    claim = _claim(_run(monkeypatch, "failing-jobs", faults=(ahead,)), "chores")
    assert (claim.held, "clock" in claim.measured) == (None, True)


def test_endpoints_go_with_their_service_even_if_no_controller_sees_that(monkeypatch):
    keys = EndpointsController.keys

    def miss_deletions(self, kind, old, new):
        return [] if new is None else keys(self, kind, old, new)

    monkeypatch.setattr(EndpointsController, "keys", miss_deletions)
    assert _claim(_run(monkeypatch, "endpoints"), "chores").held is True


def test_a_chore_with_an_unknown_outcome_is_no_violation(monkeypatch):
    write, lost = chores.Chore._write, []

    async def lose_one_response(self, key, body):
        await write(self, key, body)
        if not lost:
            lost.append(key)
            raise ConnectionLost("lost")

    monkeypatch.setattr(chores.Chore, "_write", lose_one_response)
    monkeypatch.setattr(CronJobController, "_delete_history", _nothing)
    run = _run(monkeypatch, "cron-job")
    assert (run.result.verdict, _claim(run, "chores").held) == ("inconclusive", None)


def test_an_exception_that_a_server_logs_is_a_violation(monkeypatch):
    create, failed = registry.Registry.create, []

    async def fail_once(*arguments, **options):
        if not failed:
            failed.append(True)
            raise ZeroDivisionError
        return await create(*arguments, **options)

    monkeypatch.setattr(registry.Registry, "create", fail_once)
    assert "ZeroDivisionError" in _claim(_run(monkeypatch, "owners"), "monitors").measured


def test_requests_without_a_pause_are_a_violation(monkeypatch):
    renew = LeaderElector._renew

    async def renew_often(self):
        for _ in range(250 if self._name == "kube-scheduler" else 1):
            await renew(self)

    monkeypatch.setattr(LeaderElector, "_renew", renew_often)
    assert "times per second" in _claim(_run(monkeypatch, "owners"), "monitors").measured
