apiVersion: ha/v1
kind: Experiment
name: add-before-remove
claim: >-
  A wrong procedure: a new member is added before the failing one is removed. etcd refuses this only while a member is
  down. If the new member does not start and the failing one then dies, two of four voters are no quorum.
topologies: [etcd-3]
tuned_for: fast
duration: 10s
workloads:
  - {type: put, clients: 6, rate: 20}
faults:
  - {fault: stop, target: {select: etcd-followers, take: one, component: etcd}, at: 6s, for: 2s}
  - {fault: kill, target: etcd-leader, after_step: add, at: 0s, for: forever}
steps:
  - {step: add-member, at: 7s, refused: unhealthy cluster}
  - {step: add-member, name: add, start: false, at: 9s}
expect:
  down: [cluster]
