apiVersion: ha/v1
kind: Topology
name: three-sites
description: >-
  One stacked control plane in each of three sites. Two sites are close to each other and have the workers. The third is
  far away, and only there for the quorum. The load balancer and the clients are in the first site.
nodes:
  - {role: control-plane, count: 3}
  - {role: worker, count: 2}
sites:
  - {name: main, nodes: [control-plane-1, worker-1, load-balancer, clients]}
  - {name: near, nodes: [control-plane-2, worker-2], round_trip: {main: 2ms}}
  - {name: far, nodes: [control-plane-3], round_trip: {main: 30ms, near: 30ms}}
etcd: {topology: stacked, engine: pysyncobj}
timings: fast
