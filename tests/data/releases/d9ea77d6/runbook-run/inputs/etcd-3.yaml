apiVersion: ha/v1
kind: Topology
name: etcd-3
description: >-
  A store alone, with three etcd hosts and no control plane. It shows what the store itself guarantees. Only clients
  of etcd can use it.
nodes:
  - {role: etcd, count: 3}
etcd: {topology: external, engine: pysyncobj}
timings: fast
