apiVersion: ha/v1
kind: Topology
name: etcd-single
description: One etcd member and nothing else. It survives no failure, but must keep every acknowledged write.
nodes:
  - {role: etcd}
etcd: {topology: external, engine: pysyncobj}
timings: fast
