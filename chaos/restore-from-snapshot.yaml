apiVersion: ha/v1
kind: Experiment
name: restore-from-snapshot
claim: >-
  A restore on all members, with a revision bump and with stopped API servers, loses exactly the writes since the
  snapshot. Afterwards nothing serves the abandoned history.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 10s
workloads:
  - {type: register, clients: 4, rate: 20, keys: 10}
  - {type: create, clients: 2, rate: 10}
faults: []
steps:
  - {step: save-snapshot, at: 2s}
  - {step: stop, target: {select: control-plane, component: kube-apiserver}, after: 2s}
  - {step: restore-snapshot, target: etcd, bump_revision: 1000000000}
  - {step: start, target: {select: control-plane, component: kube-apiserver}}
  - {step: wait}
expect:
  lost: {writes: {at_least: 1}, span: {at_most: 4s}}
