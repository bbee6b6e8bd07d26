"""A program that was written for a release keeps working. `interface` explains how a release is recorded."""

import re
from contextlib import suppress
from pathlib import Path

import pytest

from ha.cli import doctor
from tests.compatibility.interface import exported, interface

RELEASES = Path(__file__).parents[1] / "data" / "releases"


def lines(path: Path) -> set[str]:
    return {line for line in path.read_text(encoding="utf-8").splitlines() if not line.startswith("#")}


def removals(path: Path) -> set[str]:
    """What was removed on purpose. A release that has lost nothing has no such file."""
    return lines(path) if path.exists() else set()


def owner(line: str) -> str:
    """The command, mapping or function that a required argument or field belongs to."""
    return re.sub(r"\(\w+\)$|\.\w+$| (--\S+|argument \d+)$", "", line.removeprefix("required "), count=1)


@pytest.fixture(scope="module")
def current(tmp_path_factory: pytest.TempPathFactory) -> set[str]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("HOME", str(tmp_path_factory.mktemp("home")))
        patch.setattr(doctor, "examine", lambda _: [])  # it takes seconds, and only the keys matter
        return interface()


@pytest.mark.slow
@pytest.mark.parametrize("release", sorted(RELEASES.iterdir()), ids=lambda path: path.name)
def test_nothing_is_gone_and_nothing_more_is_required(release: Path, current: set[str]) -> None:
    recorded, today = lines(release / "interface.txt"), set(current)
    for name in {found[1] for line in recorded if (found := re.fullmatch(r"export ([\w.]+:\w+)", line))}:
        with suppress(ImportError, AttributeError):  # its lines are missing below
            today.update(exported(name))
    existed = recorded | {owner(line) for line in recorded if line.startswith(("command", "file"))}
    gone = {line for line in recorded - today if not line.startswith("required")}
    required = {line for line in today - recorded if line.startswith("required") and owner(line) in existed}
    broken = {re.sub(r"^(required )?export ([^(]+).*", r"\2", line) for line in gone | required}
    broken -= {name for name in broken if name.rpartition(".")[0] in broken}  # members of what is gone as a whole
    assert broken == removals(release / "removed.txt")
