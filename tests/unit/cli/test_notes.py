from pathlib import Path
from types import SimpleNamespace

import pytest

from ha.cli.notes import digest_note, rate_note, scaling_note
from ha.spec.load import load_scenario
from ha.spec.override import override
from tests.unit.spec.conftest import EXPERIMENT, SCENARIO


def scaled(path: Path, text: str, timings: str | None) -> tuple[float, list[str]]:
    path.write_text(text)
    loaded = load_scenario(path)
    spec = override(loaded.scenario, timings=timings)
    return spec.experiment.duration_s, list(scaling_note(spec, loaded))


@pytest.mark.parametrize(("text", "indent", "written_s"), [(EXPERIMENT, "", 90), (SCENARIO, "  ", 10)])
def test_the_note_states_the_factor_and_its_advice_turns_it_off(
    tmp_path: Path, text: str, indent: str, written_s: float
) -> None:
    path = tmp_path / "mine.yaml"
    assert scaled(path, text, None) == (written_s, [])
    duration_s, [note] = scaled(path, text, "upstream")
    assert duration_s == 10 * written_s
    assert "by 10 " in note
    advised = text + indent + note.split("'")[1]
    assert scaled(path, advised, "upstream") == (written_s, [])
    assert "by 0.1 " in scaled(path, advised, None)[1][0]


@pytest.mark.parametrize(("digest", "notes"), [("ab12", 0), (None, 0), ("cd34", 1)])
def test_another_digest_than_the_file_states_gets_a_note(tmp_path: Path, digest: str | None, notes: int) -> None:
    path = tmp_path / "repro.yaml"
    path.write_text("# Found by ha fuzz\n# Digest of the trace: ab12\n" + SCENARIO)
    assert len(list(digest_note(path, SimpleNamespace(trace_digest=digest)))) == notes


def test_a_lower_rate_gets_a_note_whose_advice_turns_it_off() -> None:
    loaded = load_scenario("kill-etcd-leader")
    [note] = rate_note(override(loaded.scenario, real=True), loaded)
    assert "40 requests per second, not 45" in note
    advised = override(loaded.scenario, real=True, max_rate_per_s=int(note.split()[-1]))
    assert list(rate_note(advised, loaded)) == []
