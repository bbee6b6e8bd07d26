"""argparse accepts any unique prefix of an option, so a new option can break a script."""

from __future__ import annotations

import argparse
import re
from pathlib import Path

import pytest

from ha.cli.parser import parser

RELEASES = sorted((Path(__file__).parents[2] / "data" / "releases").iterdir())


@pytest.mark.parametrize("release", RELEASES, ids=lambda path: path.name)
def test_abbreviations_of_a_release_keep_their_meaning(release: Path) -> None:
    [commands] = [one.choices for one in parser()._actions if isinstance(one, argparse._SubParsersAction)]
    released = re.findall(r"^command ha (\w+) (--\S+)$", (release / "interface.txt").read_text(), re.MULTILINE)
    assert released
    for name, option in released:
        others = [other for command, other in released if command == name and other != option]
        actions = commands[name]._option_string_actions
        for prefix in (option[:end] for end in range(3, len(option))):
            if not any(other.startswith(prefix) for other in others):
                matches = [prefix] if prefix in actions else [one for one in actions if one.startswith(prefix)]
                assert [actions[one] for one in matches] == [actions[option]], f"ha {name} {prefix} meant {option}"


def test_an_abbreviation_is_parsed_like_its_option() -> None:
    arguments = parser().parse_args(["chaos", "delay", "all", "--d", "inbound", "--j=1ms"])
    assert (arguments.direction, arguments.jitter) == ("inbound", "1ms")
