apiVersion: ha/v1
kind: Experiment
name: restore-without-revision-bump
claim: >-
  After a restore without a revision bump under running API servers, revisions go back. The caches of the API servers
  and their watchers keep serving objects that the store no longer has.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 12s
workloads:
  - {type: create, clients: 2, rate: 20}
  - {type: watch, clients: 3}
faults: []
steps:
  - {step: save-snapshot, at: 1s}
  - {step: restore-snapshot, target: etcd, after: 4s}
expect:
  violation: {by: abandoned-history}
