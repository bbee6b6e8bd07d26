"""The final comparison of members that are still being written to."""

from __future__ import annotations

from itertools import chain, repeat
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
import trio

from ha.cluster import final
from ha.model.etcd.api import HashResult

BEHIND = {"a": HashResult(1, 7, 0), "b": HashResult(2, 8, 0)}
DIFFERENT = {"a": HashResult(1, 8, 0), "b": HashResult(2, 8, 0)}
EQUAL = {"a": HashResult(2, 8, 0), "b": HashResult(2, 8, 0)}


@pytest.mark.usefixtures("autojump_clock")
@pytest.mark.parametrize(("then", "hashes"), [(EQUAL, [2, 2]), (DIFFERENT, [1, 2])])
async def test_one_different_sample_is_not_final(monkeypatch: pytest.MonkeyPatch, then: dict, hashes: list) -> None:
    view = SimpleNamespace(
        statuses=AsyncMock(return_value={}),
        digests=AsyncMock(return_value={}),
        hashes=AsyncMock(side_effect=chain([BEHIND] * 8, [DIFFERENT], repeat(then))),
    )
    monkeypatch.setattr(final, "View", lambda *_: view)
    store = SimpleNamespace(hashes_old_revisions=False)
    plan = SimpleNamespace(store=store, api_servers={}, endpoint=None, kubernetes_nodes=[])
    events = []
    await final.Inspection(None, None, plan, emit=events.append, now_s=trio.current_time).run([])
    assert [event.hash for event in events] == hashes
    assert events[0].at_s < final.LIMIT_S
