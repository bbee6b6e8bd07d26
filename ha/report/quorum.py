"""Whether the etcd members of a running cluster can commit a write, for ``ha status``, ``ha top`` and the live view."""

from __future__ import annotations

from collections.abc import Collection

from ha.report.text import enumeration, plural


def quorum_loss(members: Collection[str], responding: set[str], wiped: set[str]) -> str | None:
    """Return why the members are too few to elect a leader, or None if they are enough. Members are named by node.

    A member that lost its disk responds, but as a learner: it has no vote until a leader has admitted it again.
    """
    needed = len(members) // 2 + 1
    if len(responding - wiped) >= needed:
        return None
    causes = []
    if learners := sorted(responding & wiped):
        causes.append(f"{enumeration(learners, 'and')} lost {'their' if learners[1:] else 'its'} data and cannot vote")
    if silent := sorted(set(members) - responding):
        causes.append(f"{enumeration(silent, 'and')} {'do' if silent[1:] else 'does'} not respond")
    return f"etcd needs {needed} of its {plural(len(members), 'member')}; {'; '.join(causes)}"


def alarm_text(alarms: Collection[str]) -> str:
    """Return what the alarms of etcd mean for its clients."""
    advice = ": its quota is full. Compact, defragment, then disarm the alarm" if "NOSPACE" in alarms else ""
    return f"etcd refuses writes with the alarm {enumeration(sorted(alarms), 'and')}{advice}"
