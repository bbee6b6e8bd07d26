apiVersion: ha/v1
kind: Experiment
name: crash-after-defragment
claim: >-
  When a member crashes right after a defragmentation, it applies no entry twice. etcd 3.5.1 fails this (etcd issue
  14685).
topologies: [etcd-3]
tuned_for: fast
duration: 4s
workloads:
  - {type: put, clients: 6, rate: 100}
faults:
  - {fault: kill, target: etcd-2, after_step: first, for: 100ms}
  - {fault: kill, target: etcd-3, after_step: second, for: 100ms}
steps:
  - {step: defragment, name: first, target: etcd-2, at: 500ms}
  - {step: wait, after: 200ms}
  - {step: defragment, name: second, target: etcd-3}
