apiVersion: ha/v1
kind: Experiment
name: crash-only-member
claim: >-
  When the only member of a store crashes on a slow disk, no acknowledged write is lost. etcd 3.5.1 fails this (etcd
  issue 14370).
topologies: [etcd-single]
tuned_for: fast
duration: 12s
etcd: {snapshot_count: 1}  # each snapshot delays the writes to the log
workloads:
  - {type: put, clients: 3, rate: 30}
faults:
  - {fault: slow-disk, target: etcd-1, latency: 30ms, at: 100ms, for: 9800ms}
  - {fault: kill, target: etcd-1, at: 600ms, for: 50ms, every: 1200ms}
