"""Time series for reports: latency and outcomes in consecutive slices of the run."""

from __future__ import annotations

from collections.abc import Sequence
from math import ceil, inf

import msgspec
import numpy as np

from ha.check.summary import is_failed, latencies_ms
from ha.history import Operation


class LatencySeries(msgspec.Struct, frozen=True, kw_only=True):
    """Latency percentiles of successful operations, by the slice of their invocation.

    Slice i begins at ``start_s[i]``. ``percentiles_ms[p][i]`` is None if no operation invoked in it succeeded.
    """

    bucket_s: float
    start_s: list[float]
    percentiles_ms: dict[float, list[float | None]]


class AvailabilitySeries(msgspec.Struct, frozen=True, kw_only=True):
    """Operations by outcome and by the slice of their completion, or of their invocation if they had no response.

    A correct refusal, such as that of a compare-and-set that lost a race, counts as `refused` and not as `fail`.
    """

    bucket_s: float
    start_s: list[float]
    ok: list[int]
    fail: list[int]
    info: list[int]
    refused: list[int] = []


def latency_series(
    operations: Sequence[Operation],
    start_s: float,
    end_s: float,
    *,
    bucket_s: float,
    percentiles: Sequence[float] = (50, 95, 99, 100),
) -> LatencySeries:
    """Latency percentiles for each slice of ``[start_s, end_s)``."""
    starts = _starts(start_s, end_s, bucket_s)
    slices: list[list[Operation]] = [[] for _ in starts]
    for operation in operations:
        index = _index(operation.invoked_s, start_s, bucket_s, len(starts))
        if index is not None:
            slices[index].append(operation)
    columns: dict[float, list[float | None]] = {p: [] for p in percentiles}
    for members in slices:
        taken = latencies_ms(members)
        row: list[float | None] = [None] * len(percentiles)
        if taken:
            row = np.percentile(taken, list(percentiles)).tolist()
        for percentile, value in zip(percentiles, row, strict=True):
            columns[percentile].append(value)
    return LatencySeries(bucket_s=bucket_s, start_s=starts, percentiles_ms=columns)


def availability_series(
    operations: Sequence[Operation], start_s: float, end_s: float, *, bucket_s: float
) -> AvailabilitySeries:
    """Outcomes for each slice of ``[start_s, end_s)``."""
    starts = _starts(start_s, end_s, bucket_s)
    counts = {outcome: [0] * len(starts) for outcome in ("ok", "fail", "info", "refused")}
    for operation in operations:
        at_s = operation.invoked_s if operation.completed_s is None else operation.completed_s
        index = _index(at_s, start_s, bucket_s, len(starts))
        if index is not None:
            counts["refused" if is_refused(operation) else operation.outcome][index] += 1
    return AvailabilitySeries(bucket_s=bucket_s, start_s=starts, **counts)


def is_refused(operation: Operation) -> bool:
    """Report whether a request was served with a correct refusal, for example because it lost a race."""
    return operation.outcome == "fail" and not is_failed(operation)


def _starts(start_s: float, end_s: float, bucket_s: float) -> list[float]:
    if not 0 < bucket_s < inf:
        raise ValueError(f"invalid slice length: {bucket_s} s")
    # Rounded, so that ten slices of 0.1 s fill one second in spite of binary fractions.
    count = ceil(round((end_s - start_s) / bucket_s, 9))
    return [start_s + index * bucket_s for index in range(count)]


def _index(at_s: float, start_s: float, bucket_s: float, count: int) -> int | None:
    index = int((at_s - start_s) // bucket_s)
    return index if 0 <= index < count else None
