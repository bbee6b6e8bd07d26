from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import pytest

TOPOLOGY = """
apiVersion: ha/v1
kind: Topology
name: mine
nodes: [{role: control-plane, count: 3}, {role: worker, count: 2}]
"""
EXPERIMENT = """
apiVersion: ha/v1
kind: Experiment
name: poke
claim: Nothing happens.
topologies: [stacked-3]
duration: 1m30s
workloads: [{type: register, rate: 10}]
faults:
  - {fault: pause, target: {select: control-plane, take: one, component: kube-apiserver}, at: 1.5s, for: 300ms}
expect: {unavailability: {write: {total: {at_most: 1s}}}}
"""
SCENARIO = """
apiVersion: ha/v1
kind: Scenario
name: both
topology:
  name: mine
  nodes: [{role: control-plane, count: 3}]
  timings: fast
experiment:
  name: poke
  claim: Nothing happens.
  duration: 10s
  workloads: [{type: register, rate: 10}]
  faults: [{fault: pause, target: control-plane-3, at: 1s, for: 300ms}]
"""
SYSTEM = """
apiVersion: ha/v1
kind: System
name: my-store
roles:
  server:
    count: 3
    command: [python3, "{here}/server.py", --listen, "{address}:8000", --peers, "{peers}", --data, "{data}"]
    ready: {http: "8000/health"}
    leader: {http: "8000/status", pointer: /is_leader}
client: {type: http, port: 8000, read: "GET /kv/{key}", write: "PUT /kv/{key}"}
promises: [linearizable]
"""
REFERENCES = "apiVersion: ha/v1\nkind: Scenario\nname: both\ntopology: {}\nexperiment: {}\n"


@pytest.fixture
def write(tmp_path: Path) -> Callable[[str, str], Path]:
    """Write a file, given its name and its text, and return its path."""

    def write(name: str, text: str) -> Path:
        path = tmp_path / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path

    return write
