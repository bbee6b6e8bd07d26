apiVersion: ha/v1
kind: Experiment
name: stop-two-members
claim: >-
  When two of three etcd members are stopped, writes stop for as long as they stay down. No acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 12s
workloads:
  - {type: register, clients: 8, rate: 70, keys: 10}
faults:
  - {fault: stop, target: {select: etcd, take: majority, component: etcd}, at: 2s, for: 4s}
expect:
  unavailability:
    write: {longest: {at_least: 3.5s, at_most: 9s}}
