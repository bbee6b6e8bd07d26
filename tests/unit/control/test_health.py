"""The clusters of an earlier release are queried and shown. Their addresses lead to a port that refuses."""

from __future__ import annotations

import json
import re
import socket
from pathlib import Path

import pytest

from ha.cli.main import main
from ha.control import errors
from ha.control.local_clusters import local_cluster
from ha.world.real import daemon

RELEASE = Path(__file__).parents[2] / "data" / "releases" / "e1f88f1"


@pytest.mark.parametrize(
    ("file", "health"), [("cluster.json", "no quorum"), ("system-cluster.json", "does not respond")]
)
def test_silent_cluster_is_found_and_not_healthy(file: str, health: str, tmp_path, monkeypatch, capsys) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        address = f"127.0.0.1:{refusing.getsockname()[1]}"
        stored = json.loads(re.sub(r"(\d+\.){3}\d+:\d+", address, (RELEASE / file).read_text()))
        stored["pid"], stored["pid_started"] = daemon.identity()
        cluster = local_cluster(stored["name"])
        cluster.directory.mkdir(parents=True)
        # Load balancers and proxies would be queried on their fixed ports.
        nodes = [node | {"components": []} for node in stored["nodes"] if node["role"] != "load-balancer"]
        cluster.file.write_text(json.dumps(stored | {"nodes": nodes, "tls": {}}))
        assert main(["status"]) == errors.FAILED
        assert health in capsys.readouterr().out
        assert main(["top", "--once"]) == errors.FAILED
        assert "does not respond" in capsys.readouterr().err
    assert address in " ".join(cluster.state().access())
