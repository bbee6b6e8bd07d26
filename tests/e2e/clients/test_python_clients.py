"""Clients in Python, and an operator on a custom resource. Each is a program of its own."""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.e2e.clients.conftest import Client

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

PROGRAMS = Path(__file__).with_name("programs")


@pytest.mark.parametrize("program", ["official", "with_kr8s", "with_lightkube"])
def test_client(kubeconfig: Path, name: str, custom: tuple[dict[str, Any], dict[str, Any]], program: str) -> None:
    run_program(program, kubeconfig, name, custom)


def run_program(program: str, kubeconfig: Path, name: str, custom: tuple[dict[str, Any], dict[str, Any]]) -> None:
    done = subprocess.run(
        [sys.executable, PROGRAMS / f"{program}.py", name, *map(json.dumps, custom)],
        env=os.environ | {"KUBECONFIG": str(kubeconfig)},
        capture_output=True,
        text=True,
        timeout=120,
        check=False,
    )
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("kubectl", ["recent"], indirect=True)
def test_operator(kubectl: Client, kubeconfig: Path, custom: tuple[dict[str, Any], dict[str, Any]]) -> None:
    made, obj = custom
    plural = made["spec"]["names"]["plural"]
    kubectl("create", "-f", "-", stdin=json.dumps(made))
    kubectl("wait", "--for=condition=Established", f"crd/{made['metadata']['name']}", "--timeout=10s")
    command = [sys.executable, "-m", "kopf", "run", str(PROGRAMS / "follower.py"), "--namespace=default"]
    environment = os.environ | {"KUBECONFIG": str(kubeconfig), "PLURAL": plural}
    with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as operator:
        try:
            kubectl("create", "-f", "-", stdin=json.dumps(obj))
            kubectl("wait", f"{plural}/a", "--for=jsonpath={.status.replicas}=2", "--timeout=60s")
            kubectl("scale", f"{plural}/a", "--replicas=5")
            kubectl("wait", f"{plural}/a", "--for=jsonpath={.status.replicas}=5", "--timeout=10s")
            kubectl("delete", f"{plural}/a", "--timeout=10s")
        finally:
            operator.terminate()
    kubectl("delete", "crd", made["metadata"]["name"])
