apiVersion: ha/v1
kind: Experiment
name: drain-through-failover
claim: >-
  Concurrent evictions through several API servers never exceed a disruption budget, even when the node of the etcd
  leader is killed.
topologies: [stacked-3]
tuned_for: fast
duration: 8s
workloads:
  - {type: create, clients: 1, rate: 10}
  - {type: eviction, replicas: 3}
faults:
  - {fault: kill, target: {select: etcd-leader}, at: 2s, for: 4s}
expect:
  unavailability:
    write: {longest: {at_most: 5s}}
