"""A cluster, and the clients that people have: kubectl and helm from `.ci/clients`."""

from __future__ import annotations

import json
import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from tests.e2e.cli.ha import UP_OPTIONS, ha, wait_gone
from tests.fakes.apiserver import DENIAL
from tests.fakes.crontabs import crontab, definition
from tests.programs import require

RECENT = Path(__file__).parents[3] / ".clients"


@pytest.fixture(scope="package")
def kubeconfig(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    if kept := os.environ.get("HA_TEST_KUBECONFIG"):  # of a cluster that `ha up` has started
        yield Path(kept)
        return
    with running_cluster("single-node", tmp_path_factory.mktemp("home")) as path:
        yield path


@contextmanager
def running_cluster(topology: str, home: Path) -> Iterator[Path]:
    """The kubeconfig of a running cluster, which is stopped at the end."""
    done = ha("up", topology, *UP_OPTIONS, home=home, timeout_s=220)
    try:
        assert done.returncode == 0, done.stderr
        yield home / f".local/state/ha/{topology}/kubeconfig"
        paths = home.glob(f".local/state/ha/{topology}/logs/*/*.log")  # the disks change while Pods are deleted
        logs = [log.read_text(errors="replace") for log in paths if "_" not in log.name]  # not of Pods
        assert logs
        # The real node authorizer learns of a Pod through a watch. Until then it denies the kubelet, which tries again.
        text = re.sub(r".*no relationship found between node.*", "", "\n".join(logs)) if UP_OPTIONS else "\n".join(logs)
        assert DENIAL.findall(text) == []
    finally:
        ha("down", "--all", home=home)
    assert wait_gone(home, within_s=2) == []


class Client:
    """A command-line program that uses the cluster."""

    def __init__(self, program: Path, kubeconfig: Path) -> None:
        self._program = str(program)
        home = kubeconfig.parent / program.as_posix().strip("/").replace("/", "-")  # for its cache of API resources
        self._environment = os.environ | {"KUBECONFIG": str(kubeconfig), "HOME": str(home)}

    def __call__(self, *arguments: str, expect: int = 0, stdin: str | None = None) -> str:
        """Run a command. Return its output, and its errors too if it is expected to fail."""
        done = self.run(*arguments, stdin=stdin)
        assert done.returncode == expect, done.stdout + done.stderr
        return done.stdout + (done.stderr if expect else "")

    def run(self, *arguments: str, stdin: str | None = None) -> subprocess.CompletedProcess[str]:
        """Run a command that may succeed or fail."""
        return subprocess.run(
            [self._program, *arguments],
            input=stdin,
            capture_output=True,
            text=True,
            timeout=60,
            env=self._environment,
            check=False,
        )

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        """Start a command that runs until it is killed."""
        return subprocess.Popen([self._program, *arguments], stdout=subprocess.PIPE, text=True, env=self._environment)


@pytest.fixture
def kubectl(request: pytest.FixtureRequest, kubeconfig: Path) -> Client:
    """The newest kubectl, unless a test names a version. `test_everyday` runs all versions."""
    version = getattr(request, "param", "recent")
    return Client(require(RECENT / ("" if version == "recent" else version) / "kubectl"), kubeconfig)


@pytest.fixture
def helm(kubeconfig: Path) -> Client:
    return Client(require(RECENT / "helm"), kubeconfig)


@pytest.fixture
def nodes(kubeconfig: Path) -> dict[str, str]:
    """The roles of the cluster's Nodes, by name."""
    records = state_of(kubeconfig)["nodes"]
    return {node["name"]: node["role"] for node in records if node["role"] in ("control-plane", "worker")}


def state_of(kubeconfig: Path) -> dict:
    return json.loads(kubeconfig.with_name("cluster.json").read_text())


def is_real(kubeconfig: Path) -> bool:
    """Whether the cluster has the real control plane."""
    return state_of(kubeconfig)["shape"].get("control_plane", {}).get("engine") == "kubernetes"


@pytest.fixture
def name() -> str:
    """A name for the objects of one test. The tests share the cluster."""
    return f"web-{uuid4().hex[:8]}"


@pytest.fixture
def custom() -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a definition and an object, with unique names because the tests share the cluster.

    It has no category: kubectl caches the API resources, and `get all` would ask for it after its deletion.
    """
    unique = f"tab{uuid4().hex[:6]}"
    names = {"singular": unique, "kind": unique.title(), "shortNames": [], "categories": []}
    made, obj = definition(f"{unique}s", **names), crontab("a", replicas=2)
    return made, {**obj, "kind": unique.title()}


def write_chart(directory: Path, files: dict[str, str]) -> None:
    """Write a helm chart into an empty directory."""
    (directory / "templates").mkdir()
    for file, text in files.items():
        (directory / file).write_text(text)
