apiVersion: ha/v1
kind: Topology
name: etcd-3-old
description: >-
  Three members of the real etcd 3.5.1, which has known bugs. `uv sync --extra etcd` installs it. Compare it with
  etcd-3 and `--engine etcd`.
nodes:
  - {role: etcd, count: 3}
etcd: {topology: external, engine: etcd, version: "3.5.1"}
timings: fast
