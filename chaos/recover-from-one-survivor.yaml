apiVersion: ha/v1
kind: Experiment
name: recover-from-one-survivor
claim: >-
  When two of three members are lost for good, forcing a new cluster on the survivor brings the cluster back, and it
  grows to three members again. Only the acknowledged writes that had not reached the survivor are lost.
topologies: [stacked-3]
tuned_for: fast
duration: 8s
workloads:
  - {type: register, clients: 6, rate: 20, keys: 6}
  - {type: create, clients: 12, rate: 20}
faults:
  - {fault: partition, target: control-plane-1, from: etcd, at: 2s, for: 3s}  # the survivor falls behind
  - {fault: kill, target: control-plane-2, at: 4s, for: forever}
  - {fault: kill, target: control-plane-3, at: 4s, for: forever}
steps:
  - {step: force-new-cluster, target: survivors, at: 6s}
  # These have seen revisions that no longer exist.
  - {step: restart, target: {select: worker, component: kubelet}}
  - {step: restart, target: {select: all, component: kube-proxy}}
  - {step: wait}
  - {step: remove-control-plane, target: lost}
  - {step: add-control-plane}
  - {step: add-control-plane}
  - {step: wait}
expect:
  lost: {writes: {at_least: 1}, span: {at_most: 2.5s}}
