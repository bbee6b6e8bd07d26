from __future__ import annotations

from pathlib import Path

import pytest

from ha.cli.main import main
from ha.control import errors

MUTANTS = """\
apiVersion: ha/v1
kind: Benchmark
name: planted
question: Is it found?
measure: mutants
topology: stacked-3
mutants: [vote-twice, vote-thrice]
"""


@pytest.mark.parametrize("command", ["validate", "bench"])
def test_unknown_mutant_is_bad_input(
    command: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("b.yaml").write_text(MUTANTS)
    assert main([command, "b.yaml"]) == errors.BAD_INPUT
    said = capsys.readouterr().err
    assert "b.yaml:7: mutants[1]: found 'vote-thrice'" in said
    assert "did you mean 'vote-twice'?" in said
    assert [path.name for path in tmp_path.iterdir()] == ["b.yaml"]


def test_negative_first_seed_is_bad_input(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["fuzz", "etcd-3", "--seed", "-4"])
    assert "'-4' is not an integer from 0 to" in capsys.readouterr().err
