apiVersion: ha/v1
kind: Experiment
name: move-to-external-etcd
claim: >-
  A stacked cluster moves to an external etcd while it serves: three members join, the API servers switch to them, and
  the old members leave. No acknowledged write is lost, and clients see only short outages.
topologies: [stacked-3]
tuned_for: fast
duration: 6s
workloads:
  - {type: register, clients: 6, rate: 20, keys: 6}
  - {type: create, clients: 6, rate: 10}
faults: []
steps:
  - {step: add-member, target: etcd-1, as: learner, at: 1s}
  - {step: promote-member}
  - {step: add-member, target: etcd-2, as: learner}
  - {step: promote-member}
  - {step: add-member, target: etcd-3, as: learner}
  - {step: promote-member}
  - {step: use-members}
  - {step: move-leader, target: etcd-1}
  - {step: remove-member, target: control-plane}
  - {step: wait}
expect:
  unavailability:
    write: {longest: {at_most: 4s}}
