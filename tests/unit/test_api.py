"""The Python API without a cluster. `tests/e2e/api` has the rest."""

from __future__ import annotations

import ast
import inspect
import os
import subprocess
import sys
from contextvars import copy_context
from io import BytesIO
from operator import methodcaller
from pathlib import Path
from types import SimpleNamespace

import pytest

import ha
from ha.api.command import Command, to_words
from ha.api.guard import EXITED
from ha.cli.main import main
from ha.cli.parser import parser
from ha.control.errors import BAD_INPUT, CommandError
from ha.control.messages import VARIABLE, show_notes
from ha.spec.load import load_topology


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
    assert {node.module: [name.name for name in node.names] for node in imports} == ha._API
    assert ast.literal_eval(stub.body[-1].value) == ha.__all__


def test_package_and_plugin_import_nothing_else() -> None:
    program = "import sys, pytest; old = set(sys.modules); import ha.pytest_plugin; print(*set(sys.modules) - old)"
    done = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=True)
    loaded = {name for name in done.stdout.split() if name.partition(".")[0] not in sys.stdlib_module_names}
    assert loaded == {"ha", "ha.api", "ha.moved", "ha.pytest_plugin"}


@pytest.fixture
def cluster() -> ha.Cluster:
    """Has no keeper, so a call that passes its checks raises Error."""
    shape = load_topology("stacked-3")
    state = SimpleNamespace(name="absent-cluster", addresses=shape.node_roles, shape=shape, pid=0, pid_started="")
    return ha.Cluster(state, "ha up", Path.cwd())


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (methodcaller("inject", "freeze", "worker-1"), "fault: found 'freeze'; did you mean 'pause'"),
        (methodcaller("inject", "pause", "worker", take="two"), "take: found 'two'; allowed: one of"),
        (methodcaller("inject", "pause", "worker", for_=-1), "for: found '-1s'; allowed: a duration"),
        (methodcaller("inject", "pause", "worker", for_=True), "for: found True"),
        (methodcaller("inject", "partition", "worker", from_="etcdd"), "from.*did you mean 'etcd'"),
        (methodcaller("step", "compakt"), "did you mean 'compact'"),
        (methodcaller("step", "compact", no_start=True), "start"),
        (methodcaller("step", "compact", timeout=0), "timeout: found '0s'"),
        (methodcaller("step", "fill-store", bytes_=1.5), "bytes: found '1.5'; allowed: an integer"),
    ],
)
def test_bad_keyword_is_bad_input(cluster: ha.Cluster, call: methodcaller, message: str) -> None:
    with pytest.raises(ha.BadInputError, match=message):
        call(cluster)


def test_keywords_are_recorded_as_options(cluster: ha.Cluster) -> None:
    with pytest.raises(ha.Error, match="has stopped"):
        cluster.inject("delay", "worker-1", from_="etcd", latency=0.2)
    with pytest.raises(ha.Error, match="has stopped"):
        cluster.step("add-member", as_="learner", no_start=True, timeout=5)
    assert cluster._commands[1].endswith("ha chaos delay worker-1 --from=etcd --latency=0.2s --detach")
    assert cluster._commands[2].endswith("ha step add-member --as=learner --no-start --timeout=5s")


def test_error_of_a_command_arrives_whatever_its_text(monkeypatch, capsysbinary, caplog) -> None:
    text = "the program printed:\nha: note: this\n\n   1.0 s  and\n    logs: that"

    def up(_arguments: object) -> int:
        sys.stderr.write("an open line")
        show_notes("two\nlines")
        raise CommandError(text, BAD_INPUT, logs="deleted")

    monkeypatch.setattr("ha.cli.clusters.up", up)
    monkeypatch.setenv(VARIABLE, "1")
    code = copy_context().run(main, ["up", "x"])
    assert VARIABLE not in os.environ
    stderr = [*capsysbinary.readouterr().err.splitlines(), f"{EXITED}{code}".encode()]
    with pytest.raises(ha.BadInputError) as raised:
        Command(BytesIO(), stderr).wait(lambda: "saved")
    assert str(raised.value) == f"{text}\nsaved"
    assert caplog.messages == ["ha: note: two\nlines"]
