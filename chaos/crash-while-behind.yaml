apiVersion: ha/v1
kind: Experiment
name: crash-while-behind
claim: >-
  When a member crashes while it works through a backlog of transactions, it still applies every entry exactly once.
  etcd 3.5.1 fails this (etcd issue 13766).
topologies: [etcd-3]
tuned_for: fast
duration: 10s
workloads:
  - {type: put, clients: 16, rate: 60, batch: 64}
faults:
  - {fault: throttle, target: {select: etcd-3, component: etcd}, share: 0.03, at: 1s, for: 800ms, every: 1500ms}
  - {fault: kill, target: etcd-3, at: 1750ms, for: 100ms, every: 1500ms}
