"""Pods that run commands."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any
from urllib.error import URLError
from urllib.request import urlopen

import pytest

from ha.world.real.namespaces.access import outside
from ha.world.real.network import actual_port
from tests.e2e.clients.conftest import Client
from tests.e2e.clients.test_workloads import field, until

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]

POD = """
apiVersion: v1
kind: Pod
metadata: {name: NAME}
spec:
  restartPolicy: Never
  volumes: [{name: shared, emptyDir: {}}, {name: config, configMap: {name: NAME}}]
  initContainers:
    - name: first
      image: busybox
      securityContext: {runAsUser: 1234, readOnlyRootFilesystem: true}
      workingDir: /usr/src/app
      command: [sh, -c, "touch /x || touch x || test `id -u` != 1234 || echo from-init > /bin/shared/file"]
      volumeMounts: [{name: shared, mountPath: /bin/shared}]
  containers:
    - name: main
      image: busybox
      command: [sh, -c]
      args:
        - |
          test "$(cat /shared/file)" = from-init || exit 10
          test "$(cat /etc/config/key)" = $(VALUE) || exit 11
          test "$(hostname)" = NAME || exit 12
          touch /etc/config/other && exit 13
          touch /etc/NAME || exit 14
          chown -R 1234 /shared || exit 15
          sleep 1000 &
          exit 3
      env: [{name: VALUE, valueFrom: {configMapKeyRef: {name: NAME, key: key}}}]
      volumeMounts:
        - {name: shared, mountPath: /shared}
        - {name: config, mountPath: /etc/config, readOnly: true}
"""


def _get(kubectl: Client, *arguments: str) -> Any:
    return json.loads(kubectl("get", *arguments, "-o", "json"))


def _fetch(ip: str) -> bytes | None:
    """Return the page of a Pod. None: its port is not forwarded to this machine yet."""
    try:
        with urlopen(f"http://{ip}:{actual_port(80)}", timeout=10) as page:
            return page.read()
    except URLError as error:
        if not isinstance(error.reason, ConnectionRefusedError):
            raise
        return None


def test_commands_run_in_a_file_system_of_their_own(kubectl: Client, name: str) -> None:
    kubectl("create", "configmap", name, "--from-literal=key=value")
    kubectl("create", "-f", "-", stdin=POD.replace("NAME", name))
    kubectl("wait", f"pod/{name}", "--for=condition=Initialized", "--timeout=30s")
    until(lambda: field(kubectl, "pod", name, ".status.phase") == "Failed")
    (status,) = _get(kubectl, "pod", name)["status"]["containerStatuses"]
    assert status["state"]["terminated"]["exitCode"] == 3
    assert not Path("/etc", name).exists()
    assert not Path("/etc/config").exists()


def test_logs(kubectl: Client, name: str) -> None:
    kubectl("run", name, "--image=busybox", "--", "sh", "-c", "echo one; sleep 2; echo two >&2; exit 1")
    kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=30s")
    assert kubectl("logs", name, "--follow") == "one\ntwo\n"
    until(lambda: field(kubectl, "pod", name, ".status.containerStatuses[0].restartCount") == "1")
    assert kubectl("logs", name, "--previous", "--tail=1") == "two\n"
    time, text = kubectl("logs", name, "--timestamps", "--tail=1").split()
    assert time.endswith("Z")
    assert text in ("one", "two")
    assert "not valid" in kubectl("logs", name, "-c", "other", expect=1)
    assert "serving" in kubectl("logs", "-n", "kube-system", "-l", "component=etcd", "--tail=-1")


def test_exec(kubectl: Client, name: str, tmp_path: Path) -> None:
    kubectl("run", name, "--image=nginx", "--", "sh", "-c", "nginx -v && exec nginx -g 'daemon off;'")
    kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=30s")
    assert kubectl("exec", name, "--", "hostname") == f"{name}\n"
    assert kubectl("exec", "-i", name, "--", "wc", "-c", stdin="x" * 100_000) == "100000\n"
    assert "problem" in kubectl("exec", name, "--", "sh", "-c", "echo problem >&2; exit 7", expect=7)
    assert "not found in $PATH" in kubectl("exec", name, "--", "no-such-program", expect=127)
    (tmp_path / "index.html").write_text("copied")
    kubectl("cp", str(tmp_path / "index.html"), f"{name}:/usr/share/nginx/html/index.html")
    ip = field(kubectl, "pod", name, ".status.podIP")
    assert until(lambda: _fetch(outside(ip) if ip.startswith("10.") else ip)) == b"copied"
    kubectl("expose", "pod", name, "--port=80")
    retry = ("--retry", "20", "--retry-all-errors", "--retry-delay", "1")  # until the new Service is known on the node
    assert kubectl("exec", name, "--", "curl", "-sS", *retry, f"http://{name}.default.svc") == "copied"
    request = "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n"
    assert "Server: nginx" in kubectl("exec", "-i", name, "--", "nc", "-w", "5", name, "80", stdin=request)
    without_wget = f"grep -v /usr/bin/wget /usr/local/bin/wget >/tmp/wget && bash /tmp/wget -qO- {name}"
    assert kubectl("exec", name, "--", "sh", "-c", without_wget) == "copied"
    kubectl("cp", f"{name}:/usr/share/nginx/html/index.html", str(tmp_path / "back"))
    assert (tmp_path / "back").read_text() == "copied"


@pytest.mark.parametrize("kubectl", ["1.20", "recent"], indirect=True)  # SPDY, WebSocket
def test_port_forward(kubectl: Client, name: str) -> None:
    kubectl("create", "configmap", name, "--from-literal=default.conf=# listen 80;\nserver { listen 81; }")
    container = {"name": name, "image": "nginx", "volumeMounts": [{"name": "v", "mountPath": "/etc/nginx/conf.d"}]}
    container["readinessProbe"] = {"tcpSocket": {"port": 81}, "periodSeconds": 1}
    spec = {"containers": [container], "volumes": [{"name": "v", "configMap": {"name": name}}]}
    kubectl("run", name, "--image=nginx", f"--overrides={json.dumps({'spec': spec})}")
    kubectl("wait", f"pod/{name}", "--for=condition=Ready", "--timeout=30s")
    with kubectl.start("port-forward", name, ":81") as forwarding:
        assert forwarding.stdout is not None
        local = forwarding.stdout.readline().split()[2]  # Forwarding from 127.0.0.1:40123 -> 81
        for _ in range(3):
            with urlopen(f"http://{local}") as page:
                assert b"Welcome to nginx!" in page.read()
        forwarding.kill()


@pytest.mark.parametrize("kubectl", ["1.20", "recent"], indirect=True)  # SPDY, WebSocket
def test_attach(kubectl: Client, name: str) -> None:
    """The client sends the input of the main command, and the container ends with it."""
    output = kubectl(
        "run", name, "--image=busybox", "--restart=Never", "-i", "--", "sed", "s/^/> /", stdin="one\ntwo\n"
    )
    assert "> one\n> two\n" in output
    until(lambda: field(kubectl, "pod", name, ".status.phase") == "Succeeded")


def test_replicas_listen_on_the_same_port(kubectl: Client, name: str) -> None:
    server = "$s = IO::Socket::INET->new(LocalPort => 81, Listen => 5) or die $!; say STDERR $s->sockhost; sleep"
    kubectl("create", "deployment", name, "--replicas=2", "--image=perl", "--", "perl", "-MIO::Socket", "-E", server)
    kubectl("rollout", "status", f"deployment/{name}", "--timeout=30s")
    ips = set(field(kubectl, "pods", f"-lapp={name}", ".items[*].status.podIP").split())
    assert len(ips) == 2
    until(lambda: set(kubectl("logs", f"-lapp={name}").split()) == ips)
    kubectl("exec", f"deployment/{name}", "--", "bash", "-c", ": </dev/tcp/localhost/81")
