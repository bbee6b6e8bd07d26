apiVersion: ha/v1
kind: Experiment
name: leases-through-hung-disk
claim: >-
  When the disk of the etcd leader hangs for longer than leases last, no lease expires that was renewed with the next
  leader. etcd 3.5.1 fails this (etcd issue 15247).
topologies: [etcd-3]
tuned_for: fast
duration: 14s
workloads:
  - {type: lock, clients: 12, rate: 60, keys: 6}
faults:
  - {fault: slow-disk, target: etcd-leader, latency: 5s, at: 1s, for: 5s, every: 7s}
