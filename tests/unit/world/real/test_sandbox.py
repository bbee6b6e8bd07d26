"""A runbook with kubeadm's paths gets a home on its node, and cannot change the user's files."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from ha.world.real.sandbox import Sandbox
from tests.programs import require, unavailable

INSIDE = """
import os, sys, msgspec
from ha.world.real.sandbox import Sandbox, drop_privileges
assert msgspec.json.decode(sys.argv[1], type=Sandbox).enter()
drop_privileges(has_own_network=False)
os.execv("/bin/sh", ["sh", "-c", sys.argv[2]])
"""
FILES = (".kube/config", ".bashrc", "backup/etcd.db", "here/log", ".cache/index")


@pytest.mark.parametrize("is_on_node", [True, False])
def test_only_a_runbook_for_the_host_changes_files_in_the_home(tmp_path: Path, *, is_on_node: bool) -> None:
    home = tmp_path / "home"
    for name in FILES:
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text("user")
    run = home / "run"
    for name in ("sandbox", "root", "home"):
        (run / name).mkdir(parents=True)
    sandbox = Sandbox(
        directory=str(run / "sandbox"),
        hidden=[str(home / ".kube")],
        programs={},
        writable=[str(home / "here"), str(run)],
        endangered=[],
        places={"/": str(run / "root"), str(home): str(run / "home")} if is_on_node else {},
        home=str(home),
    )
    script = f"cd {home} && mkdir -p .kube && for name in {' '.join(FILES)}; do printf node >$name; done"
    as_user = [require("unshare"), "--map-user=1000", "--map-group=1000"]
    if subprocess.run([*as_user, "--mount", "true"], check=False).returncode:
        unavailable("this machine refuses namespaces")
    subprocess.run([*as_user, sys.executable, "-c", INSIDE, msgspec.json.encode(sandbox).decode(), script], check=True)
    sandbox.clean_up()
    changed = tuple(name for name in FILES if (home / name).read_text() != "user")
    assert changed == (FILES[3:] if is_on_node else FILES[1:])
    assert (run / "home/.kube/config").exists() == is_on_node
