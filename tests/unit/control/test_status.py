from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from ha.cli.console import show
from ha.control.kubernetes import ClusterReport, _refusal, render

REFUSAL = '2026-01-01T00:00:01.000000Z refused to start error="raft/journal: damaged at byte 7"'
SERVING = "2026-01-01T00:00:02.000000Z serving clients address=127.0.0.1:2379"


@pytest.mark.parametrize(
    ("lines", "said"),
    [
        ([], None),
        ([SERVING, REFUSAL], 'refused to start error="raft/journal: damaged at byte 7"'),
        ([REFUSAL, SERVING], None),
    ],
)
def test_last_refusal_counts_unless_the_member_served_since(tmp_path: Path, lines: list[str], said: str | None) -> None:
    log = tmp_path / "logs" / "etcd-1" / "etcd.log"
    log.parent.mkdir(parents=True)
    log.write_text("".join(line + "\n" for line in lines))
    assert _refusal(SimpleNamespace(directory=str(tmp_path)), "etcd-1") == said
    assert _refusal(SimpleNamespace(directory=str(tmp_path)), "etcd-2") is None


@pytest.mark.parametrize(
    ("leader", "loss", "health"),
    [("etcd-1", None, "degraded"), (None, None, "down, etcd has no leader"), (None, "why", "down, etcd has no quorum")],
)
def test_a_lost_quorum_differs_from_a_lost_node(
    leader: str | None, loss: str | None, health: str, capsys: pytest.CaptureFixture[str]
) -> None:
    report = ClusterReport(
        name="mine",
        topology="etcd-3",
        etcd="external",
        endpoint=None,
        endpoint_ready=None,
        etcd_leader=leader,
        term=2,
        page="",
        kubeconfig=None,
        etcd_endpoints=[],
        etcdctl_environment={},
        insecure=True,
        healthy=False,
        nodes=[],
        quorum_loss=loss,
    )
    show(render(report))
    assert capsys.readouterr().out.splitlines()[0].endswith(f": {health}")
