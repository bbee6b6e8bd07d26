apiVersion: ha/v1
kind: Experiment
name: move-leader-to-far-site
claim: >-
  When the etcd leader moves to the far site, writes go on, but each one takes two long round trips: one to reach the
  leader, and one to its quorum.
topologies: [three-sites]
tuned_for: fast
duration: 9s
observe: 100ms
workloads:
  - {type: create, clients: 6, rate: 15}
faults: []
steps:
  - {step: move-leader, target: control-plane-1, at: 1s}
  - {step: move-leader, target: "site:far", after: 3s}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
