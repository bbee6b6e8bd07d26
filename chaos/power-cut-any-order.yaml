apiVersion: ha/v1
kind: Experiment
name: power-cut-any-order
claim: >-
  After a power cut, the machines may boot in any order. Writes succeed as soon as two of three control planes are back,
  and no acknowledged write is lost.
topologies: [stacked-3]
tuned_for: fast
duration: 16s
observe: 100ms
workloads:
  - {type: create, rate: 10}
faults:
  - {fault: power-cut, target: control-plane-1, at: 2s, for: 10s}
  - {fault: power-cut, target: control-plane-2, at: 2s, for: 2s}
  - {fault: power-cut, target: control-plane-3, at: 2s, for: 5s}
  - {fault: power-cut, target: worker, at: 2s, for: 1s}
expect:
  unavailability:
    write: {longest: {at_least: 4s, at_most: 9s}}
