"""Commands start quickly because they import only what they use."""

from __future__ import annotations

import json
import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.cli.ha import ha

_CLUSTER = {"ha.model.controlplane", "ha.model.raft", "ha.model.node", "numpy"}
"""What running a cluster needs. It takes a third of a second to import."""
_SHORT = """\
apiVersion: ha/v1
kind: Experiment
name: short
claim: Writes succeed.
topologies: [single-node]
duration: 1s
workloads: [{type: register, clients: 2, rate: 20}]
faults: []
"""


def _imported(code: str) -> set[str]:
    """Return the modules that are loaded after `code` ran."""
    script = f"{code}\nimport sys; print(*sys.modules)"
    return {*subprocess.run([sys.executable, "-c", script], capture_output=True, text=True, check=True).stdout.split()}


def test_worlds_import_no_test_framework_and_no_cryptography() -> None:
    loaded = _imported("import ha.world.real.world, ha.world.sim")
    assert not {"cryptography", "hypothesis", "pytest", "trio.testing"} & loaded


@pytest.mark.parametrize("module", ["run", "bench", "clusters", "status", "chaos", "doctor", "list", "validate"])
def test_command_imports_no_cluster_before_it_needs_one(module: str) -> None:
    assert not _CLUSTER & _imported(f"import ha.cli.{module}")


@pytest.mark.parametrize("module", ["main", "validate", "schema"])
def test_short_command_imports_neither_trio_nor_rich(module: str) -> None:
    assert not {"trio", "rich"} & _imported(f"import ha.cli.{module}")


def test_zygote_loads_cryptography_only_on_demand() -> None:
    preload = "from ha.world.real.zygote.server import _preload; _preload(['ha.model.raft'])"
    assert "cryptography" not in _imported(preload)
    assert "cryptography" in _imported(f"{preload}; import ha.world.real.authority")


@pytest.mark.parametrize("world", ["sim", pytest.param("real", marks=pytest.mark.e2e)])
def test_plain_run_imports_no_self_test(world: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The import fails in every process of the run."""
    (tmp_path / "sitecustomize.py").write_text("import sys; sys.modules['ha.selftest'] = None")
    (tmp_path / "short.yaml").write_text(_SHORT)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    with pytest.raises(subprocess.CalledProcessError):
        _imported("import ha.selftest")
    done = ha("run", "short.yaml", "--world", world, "--seed", "1", "--json", cwd=tmp_path)
    assert done.stdout, done.stderr
    result = json.loads(done.stdout)
    assert result["verdict"] != "fail"  # a busy machine may give none
    assert result["operations"]["write"]["ok"] > 0
