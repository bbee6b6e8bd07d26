apiVersion: ha/v1
kind: Experiment
name: join-without-learner
claim: >-
  A wrong procedure: a second member is added as a voter, and does not start. The cluster is down at once, because one
  of two voters is no quorum. The same mistake with a learner costs nothing.
topologies: [single-node]
tuned_for: fast
duration: 6s
workloads:
  - {type: register, clients: 6, rate: 20, keys: 6}
faults: []
steps:
  - {step: add-member, target: etcd-2, as: learner, start: false, at: 1s}
  - {step: wait, after: 2s}
  - {step: remove-member, target: learner}
  - {step: add-member, target: etcd-3, start: false}
expect:
  down: [cluster]
