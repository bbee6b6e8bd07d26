"""Every `ha` command that the documentation shows has valid arguments. `tests/e2e/test_docs.py` runs most of them."""

from __future__ import annotations

import re
import shlex
from pathlib import Path

import pytest

from ha.cli.parser import parser
from ha.cli.run import _with_options
from ha.spec.load import load_scenario
from ha.world.real import external_programs
from ha.world.real.external_programs import ExternalProgram

ROOT = Path(__file__).parents[3]
PAGES = [ROOT / "README.md", *sorted((ROOT / "docs").rglob("*.md"))]
_COMMAND = re.compile(r"(?:\buv run |^|^\$ |\$\()ha ([^`#|&>)\n]+)", re.MULTILINE)
_FILE = re.compile(r'```yaml title="([^"]+)"\n(.*?)```', re.DOTALL)


@pytest.mark.parametrize(
    "page", [page for page in PAGES if _COMMAND.search(page.read_text())], ids=lambda page: page.stem
)
def test_arguments_are_valid(page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    # The arguments are valid whether or not this machine has the real programs.
    monkeypatch.setattr(external_programs, "find_program", lambda *_: ExternalProgram("/opt/program", "3.5.0"))
    for name, text in _FILE.findall(page.read_text()):
        Path(name).write_text(text)
    for command in _COMMAND.findall(page.read_text()):
        arguments = parser().parse_args(shlex.split(command))
        files = [Path(word) for word in shlex.split(command) if word.endswith(".yaml")]
        if arguments.command == "run" and all(file.exists() for file in files):
            _with_options(load_scenario(arguments.file, arguments.chaos), arguments)
