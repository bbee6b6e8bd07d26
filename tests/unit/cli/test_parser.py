from __future__ import annotations

from pkgutil import resolve_name

import pytest

from ha.check.linearizability.values import BUDGET
from ha.cli.main import _COMMANDS
from ha.cli.parser import CHECK_BUDGET, parser
from ha.spec.faults import FAULT_KINDS


def test_every_command_of_the_parser_has_a_function() -> None:
    (commands,) = (action for action in parser()._actions if action.dest == "command")
    assert list(commands.choices or ()) == list(_COMMANDS)
    assert all(callable(resolve_name(place)) for place in _COMMANDS.values())


def test_default_budget_is_that_of_the_search() -> None:
    assert CHECK_BUDGET == BUDGET


def test_chaos_lists_the_faults_without_a_cluster(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as exited:
        parser().parse_args(["chaos", "--list"])
    assert exited.value.code == 0
    assert [line.split()[0] for line in capsys.readouterr().out.splitlines()] == list(FAULT_KINDS)
