"""Jobs with a real API server. The test ends their Pods, in place of a kubelet."""

from __future__ import annotations

from typing import Any

import pytest
import trio

from ha.model.kube.conditions import condition
from ha.model.kube.kinds import CRON_JOB, EVENT, JOB, POD, Object
from ha.model.kube.meta import owner_reference, parse_time
from tests.simulation.model.controlplane.cluster import Cluster


@pytest.fixture
async def cluster(cluster: Cluster) -> Cluster:
    await cluster.start_controllers()
    return cluster


def job(**spec: Any) -> Object:
    template = {"spec": {"restartPolicy": "Never", "containers": [{"name": "c", "image": "busybox:1"}]}}
    return {"metadata": {"name": "task", "namespace": "default"}, "spec": {"template": template, **spec}}


async def end(cluster: Cluster, phase: str, count: int) -> list[str]:
    """Wait until this many Pods are pending, and end all of them."""

    async def pending() -> list[Object]:
        return [p for p in await cluster.pods() if p["status"]["phase"] == "Pending"]

    async def enough() -> bool:
        return len(await pending()) == count

    while not await enough():
        await trio.sleep(1)
    names = [p["metadata"]["name"] for p in await pending()]
    for name in names:
        await cluster.client.patch(POD, name, "default", {"status": {"phase": phase}}, subresource="status")
    return names


async def until_finished(cluster: Cluster, type_: str) -> Object:
    """Return the Job when it has ended."""

    async def finished() -> bool:
        found = await cluster.find(JOB, "task")
        return (condition(found, type_) or {}).get("status") == "True"

    await cluster.until(finished)
    found = await cluster.find(JOB, "task")
    assert found is not None
    assert not found["status"].get("uncountedTerminatedPods")
    assert all("finalizers" not in p["metadata"] for p in await cluster.pods())
    return found


async def test_pods_run_in_parallel_until_enough_have_succeeded(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(completions=5, parallelism=2))
    names = [name for count in (2, 2, 1) for name in await end(cluster, "Succeeded", count)]
    found = await until_finished(cluster, "Complete")
    assert found["status"]["succeeded"] == len(set(names)) == 5
    assert found["status"]["completionTime"]
    assert condition(found, "SuccessCriteriaMet")


async def test_failed_pods_are_replaced_after_a_delay_up_to_the_limit(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(backoffLimit=2))
    began = trio.current_time()
    for _ in range(3):
        await end(cluster, "Failed", 1)
    assert trio.current_time() - began == pytest.approx(10 + 20, abs=4)
    found = await until_finished(cluster, "Failed")
    assert (condition(found, "Failed") or {})["reason"] == "BackoffLimitExceeded"
    assert found["status"]["failed"] == 3
    assert "completionTime" not in found["status"]


async def test_every_pod_counts_once_although_pods_vanish_and_leaders_change(cluster: Cluster) -> None:
    """Finished Pods are deleted, and another controller-manager takes over in the middle."""
    await cluster.start_controllers("cp2")
    await cluster.client.create(JOB, job(completions=12, parallelism=3))
    for turn in range(4):
        for name in await end(cluster, "Succeeded", 3):
            await cluster.client.delete(POD, name, "default")
        if turn == 1:
            await cluster.world.kill("cp")
    assert (await until_finished(cluster, "Complete"))["status"]["succeeded"] == 12
    assert await cluster.pods(active=False) == []


async def test_a_suspended_job_has_no_pods_until_it_is_resumed(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(parallelism=2, completions=2))
    await trio.sleep(1)
    for suspend, pods in ((True, 0), (False, 2)):
        await cluster.client.patch(JOB, "task", "default", {"spec": {"suspend": suspend}})
        await trio.sleep(2)
        assert len(await cluster.pods(active=False)) == pods
        found = await cluster.find(JOB, "task")
        assert ("startTime" in (found or {})["status"]) == (not suspend)
    await end(cluster, "Succeeded", 2)
    assert "failed" not in (await until_finished(cluster, "Complete"))["status"]


async def test_a_job_ends_at_its_deadline_and_expires(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(activeDeadlineSeconds=30, ttlSecondsAfterFinished=20))
    await trio.sleep(25)
    assert len(await cluster.pods()) == 1
    await trio.sleep(10)
    found = await until_finished(cluster, "Failed")
    assert (condition(found, "Failed") or {})["reason"] == "DeadlineExceeded"
    assert await cluster.pods(active=False) == []
    await trio.sleep(25)
    assert await cluster.find(JOB, "task") is None


async def test_an_indexed_job_completes_each_index_once(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(completions=4, parallelism=4, completionMode="Indexed"))
    first = await end(cluster, "Failed", 4)
    second = await end(cluster, "Succeeded", 4)
    for names in (first, second):
        assert sorted(name.rpartition("-")[0] for name in names) == [f"task-{i}" for i in range(4)]
    assert (await until_finished(cluster, "Complete"))["status"]["completedIndexes"] == "0-3"


@pytest.mark.parametrize(("policy", "left"), [("Background", 0), ("Foreground", 0), (None, 2)])
async def test_the_pods_of_a_deleted_job_lose_their_finalizer(cluster: Cluster, policy: str | None, left: int) -> None:
    await cluster.client.create(JOB, job(parallelism=2, completions=2))
    await trio.sleep(1)
    await cluster.client.delete(JOB, "task", "default", propagation_policy=policy)
    await trio.sleep(10)
    assert await cluster.find(JOB, "task") is None
    pods = await cluster.pods(active=False)
    assert len(pods) == left
    assert all("finalizers" not in p["metadata"] for p in pods)


# -- CronJobs ----------------------------------------------------------------------------------------------


async def jobs_of(cluster: Cluster, seconds: float, policy: str, **spec: Any) -> list[tuple[int, bool]]:
    """Run a CronJob every minute. Return the minute of each remaining Job, and whether it is complete."""
    schedule = {"schedule": "* * * * *", "concurrencyPolicy": policy, "jobTemplate": {"spec": job()["spec"]}, **spec}
    created = await cluster.client.create(CRON_JOB, {"metadata": job()["metadata"], "spec": schedule})
    await trio.sleep(seconds)
    start = int(parse_time(created["metadata"]["creationTimestamp"])) // 60
    found = await cluster.list(JOB, "default")
    return [
        (int(j["metadata"]["name"].removeprefix("task-")) - start, bool(condition(j, "Complete")))
        for j in sorted(found, key=lambda j: str(j["metadata"]["name"]))
    ]


async def test_the_failure_policy_ends_the_job_or_ignores_the_failure(cluster: Cluster) -> None:
    rules = [
        {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]},
        {"action": "FailJob", "onExitCodes": {"operator": "In", "values": [42]}},
    ]
    await cluster.client.create(JOB, job(podFailurePolicy={"rules": rules}, backoffLimit=0))

    async def fail(code: int, **status: object) -> None:
        containers = [{"name": "c", "state": {"terminated": {"exitCode": code}}}]
        await cluster.until(lambda: has_active(cluster), 60)
        name = next(p["metadata"]["name"] for p in await cluster.pods() if p["status"]["phase"] == "Pending")
        failed = {"phase": "Failed", "containerStatuses": containers, **status}
        await cluster.client.patch(POD, name, "default", {"status": failed}, subresource="status")

    await fail(1, conditions=[{"type": "DisruptionTarget", "status": "True"}])
    await fail(42)
    ended = await until_finished(cluster, "Failed")
    assert (condition(ended, "Failed") or {})["reason"] == "PodFailurePolicy"
    assert ended["status"]["failed"] == 1


async def test_an_index_fails_at_its_limit_even_if_its_pods_are_deleted(cluster: Cluster) -> None:
    await cluster.client.create(JOB, job(completionMode="Indexed", completions=2, backoffLimitPerIndex=1))
    (first,) = await end(cluster, "Failed", 1)
    await cluster.client.delete(POD, first, "default")
    await end(cluster, "Succeeded", 1)  # index 1 does not wait for index 0
    await end(cluster, "Failed", 1)
    status = (await until_finished(cluster, "Failed"))["status"]
    assert (status["failedIndexes"], status["completedIndexes"], status["failed"]) == ("0", "1", 2)


async def test_a_success_policy_ends_a_job_early(cluster: Cluster) -> None:
    policy = {"rules": [{"succeededIndexes": "1-3", "succeededCount": 1}]}
    await cluster.client.create(JOB, job(completionMode="Indexed", completions=4, successPolicy=policy))
    for _ in range(2):
        await end(cluster, "Succeeded", 1)
    assert (await until_finished(cluster, "Complete"))["status"]["completedIndexes"] == "0,1"


async def has_active(cluster: Cluster) -> bool:
    return any(p["status"]["phase"] == "Pending" for p in await cluster.pods())


@pytest.mark.parametrize(
    ("policy", "minutes"), [("Allow", [1, 2, 3]), ("Forbid", [1]), ("Replace", [3])], ids=["Allow", "Forbid", "Replace"]
)
async def test_the_concurrency_policy(cluster: Cluster, policy: str, minutes: list[int]) -> None:
    await trio.sleep(60 - cluster.world.host("api").wall_clock() % 60 + 5)
    assert await jobs_of(cluster, 180, policy) == [(minute, False) for minute in minutes]
    found = await cluster.find(CRON_JOB, "task")
    assert found is not None
    assert len(found["status"]["active"]) == len(minutes)


async def test_finished_jobs_of_a_cron_job_are_kept_up_to_its_limit(cluster: Cluster) -> None:
    async def end_all() -> None:
        while True:
            await end(cluster, "Succeeded", 1)
            await trio.sleep(1)

    await trio.sleep(60 - cluster.world.host("api").wall_clock() % 60 + 5)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(end_all)
        assert await jobs_of(cluster, 290, "Forbid", successfulJobsHistoryLimit=2) == [(3, True), (4, True)]
        nursery.cancel_scope.cancel()
    await cluster.client.patch(CRON_JOB, "task", "default", {"spec": {"suspend": True}})
    await trio.sleep(65)
    assert len(await cluster.list(JOB, "default")) == 2


async def test_an_impossible_schedule_is_reported_and_jobs_end_with_their_cron_job(cluster: Cluster) -> None:
    assert await jobs_of(cluster, 2, "Allow", schedule="0 0 30 2 *") == []
    assert "InvalidSchedule" in {event["reason"] for event in await cluster.list(EVENT)}
    owned = job()
    owned["metadata"]["ownerReferences"] = [owner_reference(await cluster.find(CRON_JOB, "task"), CRON_JOB)]
    await cluster.client.create(JOB, owned)
    await cluster.until(lambda: has_active(cluster), 5)
    await cluster.client.delete(CRON_JOB, "task", "default")
    await trio.sleep(3)
    assert await cluster.pods(active=False) == []
