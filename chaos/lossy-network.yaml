apiVersion: ha/v1
kind: Experiment
name: lossy-network
claim: >-
  When the node of the etcd leader loses a fifth of its packets, requests are slow and the leader may change, but no
  acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: register, clients: 8, rate: 50, keys: 10}
  - {type: create, clients: 8, rate: 20}
faults:
  - {fault: packet-loss, target: etcd-leader, share: 0.2, at: 2s, for: 5s}
