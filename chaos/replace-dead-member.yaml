apiVersion: ha/v1
kind: Experiment
name: replace-dead-member
claim: >-
  When a member is lost for good, removing it first and then adding a learner restores three voters. No acknowledged
  write is lost, and the cluster keeps its quorum.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 6s
workloads:
  - {type: register, clients: 6, rate: 20, keys: 6}
  - {type: create, clients: 6, rate: 10}
faults:
  - {fault: kill, target: {select: etcd-followers, take: one}, at: 2s, for: forever}
steps:
  - {step: remove-member, target: lost, at: 4s}
  - {step: add-member, target: new, as: learner}
  - {step: promote-member}
  - {step: wait}
expect:
  unavailability:
    write: {longest: {at_most: 4s}}
