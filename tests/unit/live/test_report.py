import pytest

from ha.live import report
from tests.unit.live.sample import observed, stacked
from tests.unit.report.sample import END_S, KILL_S, VICTIM


@pytest.mark.parametrize(("now_s", "finding"), [(KILL_S + 0.5, "still down"), (END_S, "1 outage of writes")])
def test_report_shows_faults_and_outages_without_a_script(now_s: float, finding: str) -> None:
    page = report.render(stacked(), observed(now_s), "kind: Scenario", now_s=now_s, epoch_s=1.7e9)
    assert finding in page
    assert f"{VICTIM} (the etcd leader) is down" in page
    assert "kind: Scenario" in page
    assert "<script" not in page
    assert "<button" not in page
