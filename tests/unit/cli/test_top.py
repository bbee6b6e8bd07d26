from __future__ import annotations

from io import StringIO

from rich.console import Console

from ha.cli.top import draw, with_members
from ha.cluster.view import MemberStatus
from ha.live.snapshot import snapshot
from tests.unit.live.sample import observed
from tests.unit.report.sample import GAP_S, KILL_S, VICTIM


def lines(at_s: float) -> list[str]:
    """What a terminal of 24 lines with 80 columns shows."""
    state = snapshot(observed(at_s), now_s=at_s, epoch_s=1.7e9)
    console = Console(file=StringIO(), width=80)
    with console.capture() as captured:
        console.print(draw(state, {"control-plane-1": 12.4}, name="stacked-3", now_s=at_s, height=24))
    return captured.get().splitlines()


def test_outage_is_counted_while_it_lasts_and_then_shown_with_the_new_leader() -> None:
    during, after = lines(KILL_S + GAP_S / 2), lines(KILL_S + 4)
    assert max(len(during), len(after)) < 24
    assert during[1].startswith("■ Writes and reads have failed for 328 ms. etcd is electing")
    [victim] = [line.split() for line in during if line.startswith(VICTIM)]
    assert victim[1:4] == ["down", "no", "answer"]
    [leader] = [line.split() for line in after if " leader " in line and "ready" in line]
    assert leader[0] != VICTIM
    assert any(line.startswith("writes") and "642 ms" in line for line in after)


def member(*, is_learner: bool = False) -> MemberStatus:
    return MemberStatus(member_id="1", leader_id="0", term=1, revision=1, is_learner=is_learner)


def test_members_without_their_data_hold_no_election() -> None:
    during = snapshot(observed(KILL_S + GAP_S / 2), now_s=KILL_S + GAP_S / 2, epoch_s=1.7e9)
    survivor, wiped = (node.name for node in during.nodes if node.etcd == "follower")
    shown = with_members(during, {VICTIM: None, survivor: member(), wiped: member(is_learner=True)})
    assert shown.health.state == "down"
    assert "electing" not in shown.health.reason
    assert f"{wiped} lost its data" in shown.health.reason
    assert [node.name for node in shown.nodes if node.etcd == "learner"] == [wiped]


def test_members_that_all_respond_may_still_be_cut_off_from_each_other() -> None:
    during = snapshot(observed(KILL_S + GAP_S / 2), now_s=KILL_S + GAP_S / 2, epoch_s=1.7e9)
    shown = with_members(during, {node.name: member() for node in during.nodes if node.etcd})
    assert shown.health.reason == ". etcd has no leader"
