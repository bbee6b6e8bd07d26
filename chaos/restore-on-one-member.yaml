apiVersion: ha/v1
kind: Experiment
name: restore-on-one-member
claim: >-
  A restore on one of three members founds a second cluster. Both accept writes, and the response to a client depends
  on the API server that it reaches. A restore on all members ends that.
topologies: [stacked-3]
tuned_for: fast
duration: 12s
workloads:
  - {type: register, clients: 9, rate: 30, keys: 3}
faults: []
steps:
  - {step: save-snapshot, at: 1s}
  - {step: restore-snapshot, target: control-plane-1, after: 2s}
  - {step: stop, target: {select: control-plane, component: kube-apiserver}, after: 6s}
  - {step: restore-snapshot, target: control-plane, bump_revision: 1000000000}
  - {step: start, target: {select: control-plane, component: kube-apiserver}}
  - {step: wait}
expect:
  violation: {by: linearizability}
