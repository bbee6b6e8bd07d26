apiVersion: ha/v1
kind: Experiment
name: cut-follower-from-peers
claim: >-
  When an etcd follower loses its peers but API servers still reach it, the other members keep serving, and no
  acknowledged write is lost. With external etcd, a share of the writes fails until the repair.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: create, clients: 32, rate: 20}
  - {type: register, clients: 8, rate: 10, keys: 10}
faults:
  - {fault: partition, target: {select: etcd-followers, take: one}, from: etcd, at: 2s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
