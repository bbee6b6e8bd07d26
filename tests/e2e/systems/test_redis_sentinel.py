"""The example redis-sentinel, on the real Redis: a partition loses acknowledged writes."""

import json

import pytest

from tests.e2e.cli.ha import ha, processes_of
from tests.e2e.world.in_fabric import require_namespaces
from tests.programs import require, require_package

pytestmark = pytest.mark.program


def test_a_partition_of_the_primary_loses_the_writes_that_it_acknowledges(tmp_path):
    require_namespaces()
    require("redis-server")
    require_package("redis")
    done = ha("run", "redis-sentinel", "--out", tmp_path / "run", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    result = json.loads((tmp_path / "run/result.json").read_text())
    (fault,) = result["faults"]
    assert (result["convicted_by"], fault["nodes"], fault["attested"]) == (["durability"], ["redis-1"], True)

    history = [json.loads(line) for line in (tmp_path / "run/history.jsonl").read_text().splitlines()]
    written = {one["key"] for one in history if (one["type"], one["outcome"]) == ("write", "ok")}
    logs = (tmp_path / "run/disks").glob("redis-[23]/redis/data/appendonlydir/*.aof")
    replicated = {word for log in logs for word in log.read_text().split()}
    lost = {one["key"] for one in history if one["type"] == "read" and one["value"] is None}
    assert lost
    assert written & replicated
    assert lost <= written - replicated  # Redis's own files confirm the verdict
    assert f"{len(lost)} of {len(written)} acknowledged writes lost" in done.stdout
    assert processes_of(tmp_path / "run") == []
