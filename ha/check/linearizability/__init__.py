"""Check whether a history is linearizable.

It is if one order of all operations, compatible with real time, explains every response. There are two checkers.
`revisions` is for histories whose responses carry revisions (ours). It is nearly linear in time:

1. `entries` extracts the evidence in each operation, as columns.
2. `attribution` finds the write that created each revision.
3. `versions` builds the version chain of each key, and checks that every write found the version that it required.
4. `real_time` bounds the place of each operation by those that were complete before it began.
5. `revision_order` combines these, and names the keys that unknown outcomes leave undecided. Only these are searched.

`values` is for histories without revisions (those of other tools). It searches key by key. `model` adapts both to
other stores, and `etcd` checks the transactions that etcd's robustness tests record.

Both use one search engine, `search`, on a history that `timeline` has prepared. `counterexample` reduces a violation to
the few operations that show it, with the delta debugging of `shrink`.
"""

from __future__ import annotations

from ha.check.linearizability.result import Linearizability
from ha.check.linearizability.revisions import BUDGET, check, check_columns

__all__ = ["BUDGET", "Linearizability", "check", "check_columns"]
