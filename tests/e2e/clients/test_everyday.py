"""The commands of ``everyday.txt`` with every version of kubectl, and the main clients while a node is down."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import time
from pathlib import Path

import pytest

from tests.e2e.cli.ha import COMMAND
from tests.e2e.clients.conftest import RECENT, is_real, running_cluster
from tests.e2e.clients.test_python_clients import run_program
from tests.e2e.clients.test_strangers import assert_every_port_refuses_other_users
from tests.programs import require

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(300)]

SCRIPT = Path(__file__).with_name("everyday.txt")
DEAD_WATCH_S = 30 + 15
"""With upstream's timings, kube-proxy needs this time to notice that its API server is gone: see `kube.client`."""
HELM = """
helm create chart => Creating
sed -i '/httpGet:/i\\  periodSeconds: 1' chart/values.yaml =>
helm install app chart --wait => deployed
helm test app => Succeeded
helm upgrade app chart --set replicaCount=2 => REVISION: 2
helm rollback app 1 => success
helm uninstall app => uninstalled
"""
METRICS = """
kubectl top nodes =~ worker-1 +\\d+m
kubectl api-resources => NodeMetrics
kubectl create namespace $NAME-empty => created
kubectl delete namespace $NAME-empty --timeout=60s => deleted
"""
"""Discovery and the deletion of a namespace fail while an aggregated API is unavailable."""


def run_script(script: str, kubectl: Path, kubeconfig: Path, name: str, directory: Path, retry_s: float = 30) -> int:
    """Run the commands of a script, and return their number."""
    environment = os.environ | {
        "HOME": str(directory),
        "KUBECONFIG": str(shutil.copy(kubeconfig, directory)),
        "MANIFESTS": str(SCRIPT.with_suffix(".yaml")),
        "NAME": name,
        "PATH": f"{require(kubectl).parent}:{os.environ['PATH']}",
    }
    lines = [line for line in script.splitlines() if line and not line.startswith("#")]
    for line in lines:
        command, mode, expected = re.split(r" =([>!~]) ?", line)
        deadline = time.monotonic() + (retry_s if mode == "~" else 0)
        while True:
            done = subprocess.run(
                ["bash", "-c", command],
                capture_output=True,
                text=True,
                env=environment,
                cwd=directory,
                timeout=90,
                check=False,
            )
            output = done.stdout + done.stderr
            if bool(done.returncode) == (mode == "!") and re.search(expected, output, re.DOTALL | re.MULTILINE):
                break
            assert time.monotonic() < deadline, f"{line}\n{output}"
            time.sleep(0.2)
    return len(lines)


@pytest.mark.parametrize("program", ["1.20/kubectl", "1.32/kubectl", "kubectl"])
def test_everyday_commands(program: str, kubeconfig: Path, name: str, tmp_path: Path) -> None:
    assert run_script(SCRIPT.read_text(), RECENT / program, kubeconfig, name, tmp_path) >= 100


def test_clients_work_while_the_node_of_the_etcd_leader_is_down(name: str, custom: tuple, tmp_path: Path) -> None:
    """A write may fail during the election. After the first one that succeeds, nothing may fail."""
    main = "kubectl label namespace default a=b --overwrite =~\n" + SCRIPT.read_text().partition("# The main")[0]
    kill, environment = [*COMMAND, "chaos", "kill", "etcd-leader"], os.environ | {"HOME": str(tmp_path)}
    with (
        running_cluster("stacked-3", tmp_path) as kubeconfig,
        subprocess.Popen(kill, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as fault,
    ):
        try:
            assert "control-plane" in fault.stdout.readline()
            retry_s = 30 + (DEAD_WATCH_S if is_real(kubeconfig) else 0)
            run_script(main + HELM + METRICS, RECENT / "kubectl", kubeconfig, name, tmp_path, retry_s)
            run_program("official", kubeconfig, name, custom)
            assert fault.poll() is None, "the node is still down"
            assert_every_port_refuses_other_users(kubeconfig)  # this cluster has a load balancer, unlike the shared one
        finally:
            fault.send_signal(signal.SIGINT)
            fault.communicate()
