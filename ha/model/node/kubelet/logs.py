"""The logs of containers, as ``kubectl logs`` shows them."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime

import trio

from ha.http import Send
from ha.model.kube.meta import timestamp

_POLL_S = 0.2
"""How often a follower looks for new lines."""
_NUMBER_MAX = 2**36
"""Larger counts and times would overflow a `deque` or a `datetime`."""
_STREAMS = (b"stdout F ", b"stderr F ")


@dataclass(frozen=True, slots=True)
class LogOptions:
    """The query parameters of ``pods/log``."""

    follow: bool = False
    timestamps: bool = False
    tail: int | None = None
    since: str = ""
    """RFC 3339. Empty: from the start."""
    limit_bytes: int | None = None


def parse_log_options(query: Mapping[str, str], now_s: float) -> LogOptions:
    """Raises ValueError."""
    since = query.get("sinceTime", "")
    if since:
        since = timestamp(min(max(0, datetime.fromisoformat(since).timestamp()), _NUMBER_MAX))
    elif seconds := query.get("sinceSeconds"):
        since = timestamp(max(0, now_s - _positive(seconds)))
    return LogOptions(
        follow=query.get("follow") in ("true", "True", "1"),
        timestamps=query.get("timestamps") in ("true", "True", "1"),
        tail=_positive(query["tailLines"]) if query.get("tailLines") else None,
        since=since,
        limit_bytes=_positive(query["limitBytes"]) if query.get("limitBytes") else None,
    )


def _positive(text: str) -> int:
    number = int(text)
    if number < 0:
        raise ValueError(f"{number} is negative")
    return min(number, _NUMBER_MAX)


def render(data: bytes, options: LogOptions, *, is_component: bool) -> Iterator[bytes]:
    """Yield the lines to show. A component of the cluster shows all lines of its process, others only their output."""
    since = options.since.rstrip("Z").encode()
    for line in data.splitlines(keepends=True):
        time, _, text = line.partition(b" ")
        if text.startswith(_STREAMS):
            text = text[len(_STREAMS[0]) :]
        elif not is_component:
            continue
        elif not time.endswith(b"Z"):  # a traceback
            time, text = b"", line
        if time and time[: len(since)] < since:
            continue
        yield time + b" " + text if options.timestamps and time else text


async def send_log(
    send: Send,
    read: Callable[[int], tuple[bytes, int]],
    start: int,
    end: Callable[[], int | None],
    options: LogOptions,
    *,
    is_component: bool,
) -> None:
    """Send a log from position `start`. `end` returns where it ends, None as long as it may grow."""
    position, left = start, options.limit_bytes
    tail: deque[bytes] | None = None if options.tail is None else deque(maxlen=options.tail)
    while left != 0:
        last = end()
        data, following = _read_until(read, position, last)
        lines = render(data, options, is_component=is_component)
        is_all = following == position
        if tail is not None and not is_all:
            tail.extend(lines)  # sent when everything that exists was read
        else:
            text = b"".join(tail or lines)[:left]
            tail, left = None, None if left is None else left - len(text)
            await send(text)
        if is_all and (last is not None or not options.follow):
            return
        if is_all:
            await trio.sleep(_POLL_S)
        position = following


def _read_until(read: Callable[[int], tuple[bytes, int]], position: int, end: int | None) -> tuple[bytes, int]:
    """Read from a position, but not beyond the end."""
    if end is not None and position >= end:
        return b"", position
    data, following = read(position)
    if end is not None and following > end:
        return data[: len(data) - (following - end)], end
    return data, following
