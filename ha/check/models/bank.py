"""A `transfer` moves money between accounts. So each `read` of all balances has the same total, and none is negative.

A read returns a mapping from accounts to balances. It may leave out an empty account. As in Jepsen, reads may be stale,
and a transfer that is lost as a whole keeps the total.
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

from ha.check.models.result import START, ModelResult, Problem, successful
from ha.history.actions import Action


def check(actions: Sequence[Action], *, total: int | None = None, allows_negative: bool = False) -> ModelResult:
    """`total`: the money in all accounts. Default: that of the first read."""
    reads = successful(actions, "read")
    if not reads:
        return ModelResult((), "no read succeeded")
    expected, reference = (_total(reads[0]), reads[:1]) if total is None else (total, [])
    problems = []
    if wrong := [read for read in reads if _total(read) != expected]:
        reason = f"{len(wrong):,} of {len(reads):,} reads have a wrong total: {_total(wrong[0])} instead of {expected}"
        problems.append(Problem(reason, [*reference, wrong[0]]))
    if wrong := [read for read in reads if None in read.value.values()]:
        problems.append(Problem(f"{len(wrong):,} of {len(reads):,} reads have an account without a balance", wrong[:1]))
    if not allows_negative and (wrong := [read for read in reads if _has_negative_balance(read)]):
        problems.append(Problem(f"{len(wrong):,} of {len(reads):,} reads have a negative balance", wrong[:1]))
    transfers = successful(actions, "transfer")
    begun = min(map(START, transfers), default=inf)
    if begun > reads[-1].deadline:
        return ModelResult(problems, "no transfer succeeded before the last read")
    if not any(read.value for read in reads):
        return ModelResult(problems, "no read found an account")
    if total is not None:
        return ModelResult(problems)
    if len(reads) == 1 or transfers[-1].deadline < reads[0].start:
        return ModelResult(problems, "no read shows the total before a transfer; set --total-amount")
    note = f"The total of {expected} is that of the first read, which transfers may have changed. Set --total-amount."
    return ModelResult(problems, "", [note] if begun <= reads[0].deadline else [])


def _has_negative_balance(read: Action) -> bool:
    return min(filter(None, read.value.values()), default=0) < 0


def _total(read: Action) -> int:
    return sum(filter(None, read.value.values()))
