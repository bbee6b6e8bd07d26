"""Options of the command line keep the timings that a file sets."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from ha.spec.load import load_topology, scenario
from ha.spec.override import override
from ha.spec.timings import FAST, UPSTREAM, Timings
from ha.spec.write import dump


@pytest.mark.parametrize(
    ("written", "options", "expected"),
    [
        ("fast", {"real": True}, UPSTREAM),
        ("{preset: upstream, etcd_election: 5s}", {"real": True}, replace(UPSTREAM, etcd_election=5)),
        ("{preset: fast, etcd_election: 5s}", {"real": True}, replace(UPSTREAM, etcd_election=5)),
        ("{preset: upstream, etcd_election: 1s}", {"timings": "fast"}, replace(FAST, etcd_election=1)),
        (
            "{preset: fast, etcd_election: 200ms}",
            {"real": True},
            replace(UPSTREAM, etcd_election=0.2, etcd_heartbeat=0.01),
        ),
        (
            "{preset: fast, lease_duration: 3s}",
            {"timings": "upstream"},
            replace(UPSTREAM, lease_duration=3, lease_renew_deadline=1, lease_retry_period=0.2),
        ),
    ],
)
def test_only_the_preset_changes(tmp_path: Path, written: str, options: dict, expected: Timings) -> None:
    file, saved = tmp_path / "t.yaml", tmp_path / "s.yaml"
    file.write_text(f"apiVersion: ha/v1\nkind: Topology\nname: t\nnodes: [{{role: control-plane}}]\ntimings: {written}")
    assert load_topology(file, **options).timings == expected
    saved.write_text(dump(scenario(file)))
    assert override(scenario(saved), **options).topology.timings == expected
