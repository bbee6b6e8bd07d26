"""The Python API without a cluster. `tests/e2e/api` has the rest."""

from __future__ import annotations

import ast
import inspect
import subprocess
import sys
from pathlib import Path

import pytest

import ha
from ha.api.command import to_words
from ha.cli.parser import parser


@pytest.mark.parametrize(
    ("function", "words", "only_in_command"),
    [
        (ha.run, ["run", "x"], {"repeat", "cluster", "verbose"}),
        (ha.up, ["up", "x"], set()),
        (ha.Cluster.inject, ["chaos", "kill", "x"], {"name", "list", "detach", "undo"}),
    ],
)
def test_keywords_are_the_options_of_the_command(function, words: list[str], only_in_command: set[str]) -> None:
    renamed = {"for": "for_", "source": "from_"}
    options = {renamed.get(name, name) for name in vars(parser().parse_args(words))}
    assert set(inspect.signature(function).parameters) - {"self"} == options - {"command", "json"} - only_in_command


def test_zero_and_leading_dashes_reach_the_command() -> None:
    arguments = parser().parse_args(["run", *to_words(["-a.yaml"], {"seed": 0, "real": False, "chaos": "-b.yaml"})])
    assert (arguments.file, arguments.seed, arguments.real, arguments.chaos) == ("-a.yaml", 0, False, "-b.yaml")


def test_stub_declares_every_export() -> None:
    stub = ast.parse(Path(ha.__file__).with_suffix(".pyi").read_text())
    imports = [node for node in stub.body if isinstance(node, ast.ImportFrom)]
    assert {name.name: node.module for node in imports for name in node.names} == ha._MODULES
    assert ast.literal_eval(stub.body[-1].value) == ha.__all__


def test_package_and_plugin_import_nothing_else() -> None:
    program = "import sys, pytest; old = set(sys.modules); import ha.pytest_plugin; print(*set(sys.modules) - old)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    loaded = {name for name in done.stdout.split() if name.partition(".")[0] not in sys.stdlib_module_names}
    assert loaded == {"ha", "ha.api", "ha.pytest_plugin"}
