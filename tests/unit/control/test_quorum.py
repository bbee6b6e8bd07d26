import pytest

from ha.cluster.view import MemberStatus
from ha.control.kubernetes import lost_quorum

VOTER = MemberStatus(member_id="1", leader_id="0", term=1, revision=1)
WIPED = MemberStatus(member_id="2", leader_id="0", term=0, revision=0, is_learner=True)


@pytest.mark.parametrize(
    ("members", "is_lost"),
    [
        ([VOTER, VOTER, None], False),
        ([VOTER, VOTER, WIPED], False),
        ([VOTER, VOTER, VOTER, WIPED, None], False),
        ([VOTER, WIPED, WIPED], True),
        ([VOTER, WIPED, None], True),
        ([VOTER, None, None], True),
        ([VOTER, VOTER, None, None], True),
        ([None], True),
    ],
)
def test_only_members_that_respond_and_have_their_data_count(
    members: list[MemberStatus | None], *, is_lost: bool
) -> None:
    named = {f"etcd-{i}": member for i, member in enumerate(members)}
    loss = lost_quorum(named)
    assert (loss is not None) == is_lost
    assert loss is None or [node for node in named if node in loss] == [n for n, m in named.items() if m != VOTER]
