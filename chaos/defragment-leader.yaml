apiVersion: ha/v1
kind: Experiment
name: defragment-leader
claim: >-
  Defragmenting the etcd leader loses no write. The member serves no request while it copies its database, which is
  brief for a small one. Only the real etcd shows that pause: our own member has no file to copy.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 8s
workloads:
  - {type: register, clients: 4, rate: 30, keys: 10}
  - {type: create, clients: 2, rate: 10}
faults: []
steps:
  - {step: fill-store, bytes: 16000000, at: 1s, timeout: 60s}
  - {step: defragment, target: etcd-leader, after: 2s}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
    read: {longest: {at_most: 3s}}
