"""Entries: the evidence about the store in each operation of a history.

* A read that was answered observed a revision. Revision 0: the key was absent.
* An acknowledged write took effect, at the revision in its response, if there is one.
* A write of unknown outcome may take effect once, at any time after its invocation, even after its client gave up.
* A refused write becomes a read if the refusal shows the current revision.

Other operations carry no evidence and have no entry: reads without a response, and refusals without a revision.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from math import inf

import numpy as np
from numpy.typing import NDArray

from ha.check.describe import describe
from ha.history import Operation
from ha.history.columns import NONE, OUTCOMES, TYPES, Columns, Floats, Integers

Booleans = NDArray[np.bool_]


class NotLinearizableError(Exception):
    """No order explains these operations.

    `keys`: if these operations alone do not show the violation, all operations on these keys do.
    """

    def __init__(self, reason: str, *operations: Operation, keys: Sequence[str] = ()) -> None:
        super().__init__(reason)
        self.keys = keys
        self.operations = list(dict.fromkeys(operations))
        self.explanation = [reason, *map(describe, self.operations)]


@dataclass(slots=True)
class Entries:
    """One row per entry, in the order of the history. `NONE` in `value`, `revision` or `required`: unknown."""

    columns: Columns
    row: Integers
    """The row of the operation in `columns`."""
    start_s: Floats
    end_s: Floats
    """Infinite if the outcome is unknown."""
    is_read: Booleans
    is_delete: Booleans
    key: Integers
    value: Integers
    revision: Integers
    """The revision that a read observed or a write created."""
    required: Integers
    """The revision at which a write requires its key to be; 0: absent; `NONE`: any."""
    absent_deletes: bool = False
    """Whether a delete without a revision may have found its key absent."""

    def __len__(self) -> int:
        return len(self.row)

    def operation(self, entry: int) -> Operation:
        return self.columns.operation(int(self.row[entry]))

    def key_name(self, entry: int) -> str:
        return self.columns.keys[int(self.key[entry])]

    def error(self, reason: str, *entries: int) -> NotLinearizableError:
        """The error to raise if no order explains these entries."""
        return NotLinearizableError(reason, *map(self.operation, entries))


def extract_entries(columns: Columns, *, absent_deletes: bool = False) -> Entries:
    """The entries of a history. Raises ValueError if an operation ends before it begins."""
    reversed_ = np.flatnonzero(columns.end_s < columns.start_s)
    if len(reversed_):
        raise ValueError(f"operation ends before it begins: {columns.operation(int(reversed_[0]))}")
    reads = columns.type == TYPES["read"]
    ok, unknown = columns.outcome == OUTCOMES["ok"], columns.outcome == OUTCOMES["info"]
    has_revision, has_value = columns.revision != NONE, columns.value != NONE
    row = np.flatnonzero(np.where(unknown, ~reads, has_revision | (ok & (~reads | has_value))))
    reads, ok, unknown = reads[row], ok[row], unknown[row]
    is_read = reads | ~(ok | unknown)
    revision = columns.revision[row]
    # No store writes at revision 0, so a write with that revision has none. Neither has an unknown outcome.
    revision = np.where(unknown | (~is_read & (revision == 0)), NONE, revision)
    value = np.where(reads | ~is_read, columns.value[row], NONE)  # a refusal does not show the value of its key
    types = columns.type[row]
    required = np.where(types == TYPES["create"], 0, columns.expected[row])
    return Entries(
        columns=columns,
        row=row,
        start_s=columns.start_s[row],
        end_s=np.where(unknown, inf, columns.end_s[row]),
        is_read=is_read,
        is_delete=(types == TYPES["delete"]) & ~is_read,
        key=columns.key[row],
        value=value,
        revision=revision,
        required=np.where(is_read, NONE, required),
        absent_deletes=absent_deletes,
    )
