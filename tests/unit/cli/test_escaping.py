"""Users' text reaches the terminal as text: no control characters, no markup."""

import json
import re
from pathlib import Path

import pytest
from rich.table import Table
from rich.text import Text

from ha.cli.console import progress_console, show
from ha.cli.json_output import show_json
from ha.cli.main import main
from ha.control.escaping import escape, escaping_streams
from ha.report.progress import StepProgress

CONTROLS = "\x00\x07\x08\r\x1b\x7f\x85\x9b\u202e\u2066\u2028"
HOSTILE = f"a\x1b[35mb\x1b]0;title{CONTROLS}z"


def controls_in(text: str) -> set[str]:
    return set(text) & set(CONTROLS)


def test_control_characters_are_spelled_out_and_other_text_stays() -> None:
    assert escape("\x1b[0m\r\x9b\u202e\udc9b") == r"\x1b[0m\r\x9b\u202e\udc9b"
    assert escape("größe\t✓ 日本\n") == "größe\t✓ 日本\n"


def test_json_keeps_its_value(capsys: pytest.CaptureFixture[str]) -> None:
    with escaping_streams():
        show_json({"key": HOSTILE})
    printed = capsys.readouterr().out
    assert not controls_in(printed)
    assert json.loads(printed) == {"key": HOSTILE}


def test_our_colours_work_and_the_users_do_not(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    table = Table(box=None)
    table.add_row(Text(HOSTILE, "green"), "'.[etcd]' [/red] :smile:")
    with escaping_streams():
        show(table)
        with StepProgress(progress_console(), HOSTILE) as progress:
            progress.show("waiting")
    printed, progress_text = capsys.readouterr()
    assert "\x1b[32ma\\x1b[35mb" in printed
    assert "z" in printed
    assert "'.[etcd]' [/red] :smile:" in printed
    assert not controls_in(re.sub(r"\x1b\[(0|32)m", "", printed))
    assert "a\\x1b[35mb" in progress_text
    assert "\x1b[?25l" in progress_text  # the display hides the cursor


def test_a_key_and_a_path_are_escaped(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    common = {"workload": "app", "client": 1, "key": HOSTILE, "outcome": "ok"}
    operations = [
        {**common, "type": "write", "value": "a", "invoked_s": 0, "completed_s": 1},
        {**common, "type": "read", "value": "b", "invoked_s": 2, "completed_s": 3},
    ]
    history = tmp_path / "h\x1b[2J.jsonl"
    history.write_text("".join(json.dumps(one) + "\n" for one in operations))
    assert main(["check", str(history), "--svg", str(tmp_path / "p\x1b[2J.svg")]) == 1
    printed = "".join(capsys.readouterr())
    assert not controls_in(printed)
    assert "p\\x1b[2J.svg" in printed


def test_a_wrong_argument_is_escaped(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit):
        main(["doctor", HOSTILE])
    assert not controls_in(capsys.readouterr().err)
