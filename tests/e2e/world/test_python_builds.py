"""A real cluster on a Python that was built with old headers, as those of conda-forge and uv are."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.e2e.cli.ha import ha, wait_gone

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

_REMOVE = """\
import os, signal, socket
for module, name in (os, "pidfd_open"), (signal, "pidfd_send_signal"), (socket, "TCP_NOTSENT_LOWAT"):
    vars(module).pop(name, None)
socket.__all__ = [name for name in socket.__all__ if hasattr(socket, name)]
"""


def test_a_cluster_starts_and_stops(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sitecustomize.py").write_text(_REMOVE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    subprocess.run([sys.executable, "-c", "import os; assert not hasattr(os, 'pidfd_open')"], check=True)
    try:
        up = ha("up", "single-node", home=tmp_path)
    finally:
        down = ha("down", "--all", home=tmp_path)
    assert (up.returncode, down.returncode) == (0, 0), up.stderr + down.stderr
    assert wait_gone(tmp_path, within_s=2) == []
