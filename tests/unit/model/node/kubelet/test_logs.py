from __future__ import annotations

import pytest
import trio

from ha.model.node.kubelet.logs import LogOptions, parse_log_options, send_log

LOG = b"""\
2026-01-01T00:00:00.100000Z process started
2026-01-01T00:00:00.200000Z stdout F one
2026-01-01T00:00:01.100000Z stderr F two words
2026-01-01T00:00:02.100000Z stdout F three
"""


async def shown(options: LogOptions, *, is_component: bool = False, end: int | None = len(LOG)) -> bytes:
    sent: list[bytes] = []

    async def send(data: bytes) -> None:
        await trio.lowlevel.checkpoint()
        sent.append(data)

    def read(position: int) -> tuple[bytes, int]:
        """One line at a time."""
        line = LOG[position : LOG.find(b"\n", position) + 1]
        return line, position + len(line)

    await send_log(send, read, 0, lambda: end, options, is_component=is_component)
    return b"".join(sent)


@pytest.mark.parametrize(
    ("query", "expected"),
    [
        ({}, b"one\ntwo words\nthree\n"),
        ({"tailLines": "1"}, b"three\n"),
        ({"tailLines": "0"}, b""),
        ({"sinceTime": "2026-01-01T00:00:01Z"}, b"two words\nthree\n"),
        ({"sinceTime": "2026-01-01T01:00:02+01:00"}, b"three\n"),
        ({"sinceSeconds": "8"}, b"three\n"),
        ({"limitBytes": "5"}, b"one\nt"),
        ({"timestamps": "true", "tailLines": "1"}, b"2026-01-01T00:00:02.100000Z three\n"),
        ({"follow": "true"}, b"one\ntwo words\nthree\n"),
    ],
)
async def test_options_select_lines(query: dict[str, str], expected: bytes, autojump_clock: object) -> None:
    options = parse_log_options(query, now_s=1767225610)  # ten seconds after midnight
    assert await shown(options) == expected


async def test_component_shows_every_line(autojump_clock: object) -> None:
    assert (await shown(LogOptions(), is_component=True)).startswith(b"process started\none\n")


async def test_log_of_a_finished_container_ends_there(autojump_clock: object) -> None:
    assert await shown(LogOptions(follow=True), end=LOG.index(b"2026-01-01T00:00:01")) == b"one\n"


@pytest.mark.parametrize("query", [{"tailLines": "x"}, {"tailLines": "-1"}, {"sinceTime": "yesterday"}])
def test_invalid_options_are_rejected(query: dict[str, str]) -> None:
    with pytest.raises(ValueError, match=r".+"):
        parse_log_options(query, now_s=0)


@pytest.mark.parametrize(
    "query", [{"sinceSeconds": "9" * 17, "tailLines": "9" * 20}, {"sinceTime": "0001-01-01T00:00Z"}]
)
async def test_extreme_options_select_the_whole_log(query: dict[str, str]) -> None:
    assert await shown(parse_log_options(query, 1e9)) == await shown(LogOptions())
