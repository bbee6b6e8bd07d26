"""Each System of the catalogue gets its documented verdict, unchanged. `test_findings` runs the published findings."""

import pytest

from ha.report.directory import load
from ha.spec.catalogue import catalogue, kind_in, resolve
from ha.spec.load import load_document
from ha.world.real.folders import remove_tree
from tests.e2e.cli.ha import ha

pytestmark = [pytest.mark.program, pytest.mark.timeout(1200)]

FAILING_CHECKER = {
    "etcd": None,
    "etcd-upgrade": None,
    "kv-store": "linearizability",
    "nats-jetstream": None,
    "postgres-patroni": "durability",
    "postgres-patroni-sync": None,
    "redis-cluster": "durability",
    "redis-cluster-clock": "ready",
    "redis-sentinel": "durability",
    "zookeeper": "linearizability",
}
NEEDS_PACKAGES = {"etcd-upgrade", "postgres-patroni", "postgres-patroni-sync", "redis-cluster", "redis-cluster-clock"}
"""The others run the programs of `.ci/install`."""


def test_every_system_has_a_test():
    findings = {case.file.split()[0] for case in load_document(resolve("findings")).spec.cases}
    systems = {name for name, path in catalogue().items() if kind_in(path) in ("system", "scenario")}
    assert systems - findings == set(FAILING_CHECKER)


@pytest.mark.alone
@pytest.mark.parametrize(("name", "checker"), FAILING_CHECKER.items())
def test_verdict(name, checker, tmp_path):
    if name in NEEDS_PACKAGES:
        installed = ha("install", name, timeout_s=800)
        assert installed.returncode == 0, installed.stderr
    done = ha("run", name, "--seed", "1", "--out", tmp_path / "run", timeout_s=300)
    assert done.returncode == (1 if checker else 0), done.stdout + done.stderr
    assert checker is None or checker in load(tmp_path / "run").result.convicted_by
    remove_tree(tmp_path / "run" / "disks")
