apiVersion: ha/v1
kind: Experiment
name: lose-two-control-planes
claim: >-
  When two of three control planes are killed at once, no acknowledged write is lost, and writes succeed again at the
  latest when the machines are back.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 14s
workloads:
  - {type: register, clients: 8, rate: 70, keys: 10}
  - {type: create, clients: 8, rate: 50}
faults:
  - {fault: kill, target: {select: control-plane, take: majority}, at: 3s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_most: 11s}}
    read: {longest: {at_most: 11s}}
