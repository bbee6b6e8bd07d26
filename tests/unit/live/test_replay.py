import json
import re

import msgspec
import pytest

from ha.history.result import Claim, Run, ShownOperation
from ha.live.replay import render
from tests.unit.report.sample import GAP_S, KILL_S, LOAD_S, sample


def recording(page: str) -> dict:
    found = re.search(r'id="recording">(.*?)</script>', page, re.DOTALL)
    assert found is not None
    return json.loads(found[1])


def failed(**changes: object) -> Run:
    run = sample()
    return msgspec.structs.replace(run, result=msgspec.structs.replace(run.result, verdict="fail", **changes))


def test_outage_is_visible_from_its_begin_to_its_end() -> None:
    played = recording(render(sample()))
    states = [(at_s, re.findall(r'data-state="(\w+)"', status)) for at_s, status, _ in played["frames"]]
    down = [at_s for at_s, state in states if state == ["down"]]
    after = next(at_s for at_s, state in states if at_s > down[0] and state != ["down"])
    assert (down[0], after) == pytest.approx((KILL_S + 0.01, KILL_S + 0.01 + GAP_S))
    assert (states[0], states[-1][1]) == ((LOAD_S, ["healthy"]), ["healthy"])
    assert (played["open_s"], played["goal_s"]) == (LOAD_S, KILL_S)


def test_every_frame_is_the_whole_cluster() -> None:
    played = recording(render(sample()))
    for _, _, numbers in played["frames"]:
        cluster = "".join(played["elements"][number] for number in numbers)
        assert cluster.startswith("<figure")
        assert cluster.endswith("</figure>")
        assert cluster.count("control-plane-2</text>") == 2


def test_violation_opens_when_its_response_arrives() -> None:
    operations = [
        ShownOperation(client="client 1", what="write 7 -> ok", start=6.0, end=6.5),
        ShownOperation(client="client 2", what="read -> <absent>", start=9.0, end=9.25, contradicts=True),
    ]
    checks = msgspec.structs.replace(sample().result.checks, lost_writes=1, counterexample=operations)
    page = render(failed(convicted_by=["durability"], checks=checks))
    played = recording(page)
    assert played["open_s"] == played["goal_s"] == 9.25
    status = next(status for at_s, status, _ in played["frames"] if at_s == 9.25)
    assert "1 acknowledged write lost" in status
    [entry] = re.findall(r'<li [^>]*data-at="9.25".*?</li>', page)
    assert "Violation. client 2: read -&gt; &lt;absent&gt;" in entry


@pytest.mark.parametrize("at_s", [8.125, None])
def test_broken_invariant_opens_at_its_moment_or_at_the_end(at_s: float | None) -> None:
    claim = Claim(checker="leaders", expectation="one leader", measured="two leaders", held=False, at_s=at_s)
    played = recording(render(failed(convicted_by=["leaders"], claims=[claim])))
    assert played["open_s"] == (at_s or played["end_s"])


def test_page_is_small_and_has_no_buttons_for_faults() -> None:
    page = render(sample())
    assert len(page) < 200_000
    assert "data-fault" not in page.partition('id="recording"')[0]


def test_outage_that_outlasts_the_load_does_not_end_with_a_success() -> None:
    outages = sample().result.unavailability
    still_down = {name: msgspec.structs.replace(found, open_ended=True) for name, found in outages.items()}
    assert "succeed again" in render(sample())
    assert "succeed again" not in render(failed(unavailability=still_down))
