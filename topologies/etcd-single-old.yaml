apiVersion: ha/v1
kind: Topology
name: etcd-single-old
description: >-
  One member of the real etcd 3.5.1, which has known bugs. `uv sync --extra etcd` installs it. Compare it with
  etcd-single and `--engine etcd`.
nodes:
  - {role: etcd}
etcd: {topology: external, engine: etcd, version: "3.5.1"}
timings: fast
