apiVersion: ha/v1
kind: Topology
name: external-3-paired
description: >-
  As external-3, but each API server uses one etcd member. A member that fails then affects one API server, which the
  load balancer removes. That API server is lost until its member is back.
nodes:
  - {role: control-plane, count: 3}
  - {role: etcd, count: 3}
  - {role: worker, count: 2}
control_plane: {etcd_servers: one}
etcd: {topology: external, engine: pysyncobj}
timings: fast
