apiVersion: ha/v1
kind: Experiment
name: watch-through-snapshot
claim: >-
  When a member catches up from a snapshot, its open watches receive no event twice. etcd 3.5.1 fails this (etcd issue
  15271).
topologies: [etcd-3]
tuned_for: fast
duration: 6s
etcd: {snapshot_count: 10}
workloads:
  - {type: put, clients: 3, rate: 60}
  - {type: watch, clients: 1}  # at etcd-1
faults:
  # With a hung disk, the member does not notice that it has no leader, and keeps its watches.
  - {fault: slow-disk, target: etcd-1, latency: 3s, at: 1s, for: 3s}
  - {fault: partition, target: etcd-1, at: 1100ms, for: 2700ms}
  # After a restart, the log of a member begins at its last snapshot.
  - {fault: kill, target: etcd-3, at: 2500ms, for: 100ms}
  - {fault: kill, target: etcd-2, at: 2500ms, for: 100ms}
