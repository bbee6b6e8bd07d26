"""Clients of a simulated store with three members."""

from __future__ import annotations

from itertools import pairwise
from pathlib import Path

import pytest

from ha.cluster.system import KUBERNETES
from ha.experiment.recording import Recording
from ha.experiment.run import Observed, execute
from ha.history import Operation
from ha.history.jsonl import decode_operations
from ha.spec import Experiment, Scenario, Workload
from ha.spec.load import load_topology
from ha.world.sim import open_world, simulate


def run(directory: Path, *, seed: int) -> Observed:
    """Run for six virtual seconds on etcd-3."""
    experiment = Experiment(
        name="e",
        claim="It works.",
        topologies=["etcd-3"],
        duration_s=6.0,
        workloads=[Workload(type="store", clients=6, rate_per_s=40.0, keys=4)],
        faults=[],
    )

    def world(*, nodes: list[str], directory: Path, seed: int, network: str):
        return open_world(nodes=nodes, seed=seed)

    async def main() -> Observed:
        with Recording(directory) as recording:
            scenario = Scenario(name="s", topology=load_topology("etcd-3"), experiment=experiment)
            return await execute(KUBERNETES, scenario, open_world=world, seed=seed, recording=recording)

    return simulate(main, seed=seed)


@pytest.fixture(scope="module")
def history(tmp_path_factory: pytest.TempPathFactory) -> tuple[Observed, list[Operation]]:
    directory = tmp_path_factory.mktemp("run")
    observed = run(directory, seed=5)
    return observed, decode_operations((directory / "history.jsonl").read_bytes()).items


def test_an_undisturbed_store_answers_every_request(history: tuple[Observed, list[Operation]]) -> None:
    observed, operations = history
    assert observed.not_recovered is None
    assert [o for o in operations if o.outcome == "info"] == []
    refused = {o.store.refusal for o in operations if o.store and o.outcome == "fail"}
    assert refused <= {"compacted", "lease-not-found"}
    assert {o.store.member for o in operations if o.store} == {"etcd-1", "etcd-2", "etcd-3"}


def test_all_members_have_the_same_data_in_the_end(history: tuple[Observed, list[Operation]]) -> None:
    """The keys of abandoned leases have expired by then."""
    observed, _ = history
    answers = {o.store.member: o.store.answer for o in observed.final_reads if o.store and o.store.answer}
    assert sorted(answers) == ["etcd-1", "etcd-2", "etcd-3"]
    contents = [answer.kvs for answer in answers.values()]
    assert contents[0] == contents[1] == contents[2]
    assert len({kv.lease for kv in contents[0]} - {0}) <= 6


def test_a_client_has_one_outstanding_operation_at_most(history: tuple[Observed, list[Operation]]) -> None:
    _, operations = history
    for client in {o.client for o in operations}:
        own = sorted((o for o in operations if o.client == client), key=lambda o: o.invoked_s)
        for earlier, later in pairwise(own):
            assert earlier.completed_s is not None
            assert earlier.completed_s <= later.invoked_s


def test_the_same_seed_gives_the_same_history(history: tuple[Observed, list[Operation]], tmp_path: Path) -> None:
    run(tmp_path, seed=5)
    assert decode_operations((tmp_path / "history.jsonl").read_bytes()).items == history[1]
