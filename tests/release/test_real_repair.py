"""The restore of a kubeadm cluster, as a confined runbook on the real programs."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.e2e.cli.ha import passing_run
from tests.programs import require

RUNBOOK = Path(__file__).parents[2] / "examples" / "repair" / "kubeadm-restore.yaml"


@pytest.mark.slow
@pytest.mark.program
@pytest.mark.heavy
@pytest.mark.timeout(900)
def test_the_runbook_restores_the_real_kubernetes(tmp_path: Path) -> None:
    for program in ("etcd", "kubernetes", "haproxy"):
        require(program)
    result = passing_run(RUNBOOK, tmp_path / "run", "--real", seed=1, timeout_s=800)
    assert result["verdict"] == "pass"
    assert len(result["repair"]["rollbacks"]) == 1
    assert result["repair"]["loss"]["writes"] > 0
    assert result["checks"]["lost_writes"] == 0
