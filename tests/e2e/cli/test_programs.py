"""A user's programs on the nodes of a Kubernetes cluster."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

import pytest

import ha as api
from tests.e2e.cli.ha import ha
from tests.programs import require_package

EXAMPLE = Path(__file__).parents[3] / "examples" / "operator"
TOPOLOGY = """\
apiVersion: ha/v1
kind: Topology
name: programs
nodes: [{role: control-plane}, {role: worker}]
programs: [{name: op, command: %s, env: {WORD: "$HOME; {node}"}}]
"""
DIALLER = """\
import os, re, socket, time
host, port = re.search(r"server: https://(.+):(.+)", open(os.environ["KUBECONFIG"]).read()).groups()
open(os.path.expanduser("~/op.py"), "a").write("# changed\\n")
print("started", os.environ["WORD"])
while True:
    try:
        socket.create_connection((host, int(port)), timeout=0.3).close()
        print("reached")
    except OSError:
        print("cut off")
    time.sleep(0.1)
"""


def eventually(condition: Callable[[], object]) -> None:
    deadline_s = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline_s
        time.sleep(0.05)


def test_faults_reach_a_program(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    (tmp_path / "op.py").write_text(DIALLER)
    (file := tmp_path / "t.yaml").write_text(TOPOLOGY % f'["{sys.executable}", "{{here}}/op.py"]')
    with api.up(file) as cluster:
        log = Path(cluster.state.directory, "logs", "worker-1", "op.log")
        eventually(lambda: log.read_text().endswith("reached\n"))
        with cluster.inject("partition", "op") as fault:
            assert fault.nodes == ["worker-1"]
            eventually(lambda: log.read_text().endswith("cut off\n" * 3))
        eventually(lambda: log.read_text().endswith("reached\n"))
        cluster.inject("kill", "all", component="op").undo()
        eventually(lambda: log.read_text().count("started $HOME; worker-1\n") == 2)
        cluster.step("run", run="rm ~/op.py; echo >>~/t.yaml", writable=[file])
    assert (tmp_path / "op.py").read_text() == DIALLER
    assert file.read_text().endswith("\n\n")


def test_a_program_that_does_not_start_shows_its_exit_code_and_log(tmp_path: Path) -> None:
    (file := tmp_path / "t.yaml").write_text(TOPOLOGY % '[sh, -c, "echo no such flag; exit 7"], ready: {tcp: 80}')
    done = ha("run", file, "--out", tmp_path / "run")
    assert done.returncode == 2, done.stderr
    assert "op on worker-1 ended with exit code 7" in done.stderr
    assert "no such flag" in done.stderr


@pytest.mark.program
@pytest.mark.timeout(400)
def test_the_kopf_example_survives_a_failover(tmp_path: Path) -> None:
    require_package("kopf")
    copy = shutil.copytree(EXAMPLE, tmp_path / "example")
    path = f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}"
    environment = os.environ | {"HOME": str(tmp_path), "PATH": path, "PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"}
    command = [sys.executable, "-m", "pytest", "-p", "ha.pytest_plugin", "--tb=short"]
    done = subprocess.run(command, cwd=copy, env=environment, capture_output=True, text=True, check=False)
    assert "1 passed" in done.stdout, done.stdout + done.stderr
