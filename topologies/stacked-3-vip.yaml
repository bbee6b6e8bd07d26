apiVersion: ha/v1
kind: Topology
name: stacked-3-vip
description: >-
  As stacked-3, but with two load balancers that share a virtual IP, as with HAProxy and keepalived. It survives the
  loss of any one machine.
nodes:
  - {role: control-plane, count: 3}
  - {role: worker, count: 2}
  - {role: load-balancer, count: 2}
etcd: {topology: stacked, engine: pysyncobj}
timings: fast
