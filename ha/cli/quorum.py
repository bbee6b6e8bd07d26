"""Whether the etcd members of a running cluster can commit a write, for ``ha status`` and ``ha top``."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeAlias

from ha.cluster.view import MemberStatus
from ha.report.text import enumeration, plural

Members: TypeAlias = Mapping[str, MemberStatus | None]
"""The status of each member, by node. None: it did not respond."""


def quorum_loss(members: Members) -> str | None:
    """Return why the members are too few to elect a leader, or None if they are enough.

    A member that lost its disk responds, but as a learner: it has no vote until a leader has admitted it again.
    """
    learners = sorted(node for node, status in members.items() if status is not None and status.is_learner)
    silent = sorted(node for node, status in members.items() if status is None)
    needed = len(members) // 2 + 1
    if len(members) - len(learners) - len(silent) >= needed:
        return None
    causes = []
    if learners:
        causes.append(f"{enumeration(learners, 'and')} lost {'their' if learners[1:] else 'its'} data and cannot vote")
    if silent:
        causes.append(f"{enumeration(silent, 'and')} {'do' if silent[1:] else 'does'} not respond")
    return f"etcd needs {needed} of its {plural(len(members), 'member')}; {'; '.join(causes)}"
