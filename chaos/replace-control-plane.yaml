apiVersion: ha/v1
kind: Experiment
name: replace-control-plane
claim: >-
  A control-plane node that is lost for good can be removed, and a new one joined in its place. No acknowledged write is
  lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 6s
workloads:
  - {type: register, clients: 6, rate: 20, keys: 6}
  - {type: create, clients: 6, rate: 10}
faults:
  - {fault: kill, target: {select: control-plane, take: one}, at: 2s, for: forever}
steps:
  - {step: remove-control-plane, target: lost, at: 4s}
  - {step: add-control-plane}
  - {step: wait}
