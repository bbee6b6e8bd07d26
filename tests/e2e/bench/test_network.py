"""A small benchmark of the network of namespaces."""

from __future__ import annotations

import json
from pathlib import Path

from tests.e2e.cli.ha import ha
from tests.e2e.world.in_fabric import require_namespaces

BENCHMARK = """
apiVersion: ha/v1
kind: Benchmark
name: small
question: How much is it?
measure: network
rounds: 1
nodes: 2
connections: [2]
duration: 100ms
delay: 20ms
loss: 0.25
packets: 1950
set_up_at_most: 1h
rate_at_least: 1000000
error_at_most: 0.2
"""


def test_the_receiver_measures_what_was_injected(tmp_path: Path) -> None:
    require_namespaces()
    (tmp_path / "small.yaml").write_text(BENCHMARK)
    done = ha("bench", tmp_path / "small.yaml", "--json", "--out", tmp_path / "run")
    assert done.returncode == 1, done.stderr
    set_up, rate, delay, loss = json.loads(done.stdout)["rows"]
    assert (set_up["met"], rate["met"], loss["met"]) == (True, False, True)
    assert min(rate["ours"], rate["reference"]) > 0
    assert delay["ours"] >= 20
    assert (delay["at_least"], delay["at_most"], loss["at_least"], loss["at_most"]) == (16, 24, 20, 30)
