apiVersion: ha/v1
kind: Experiment
name: quota-exceeded
claim: >-
  When the database reaches its quota, all members refuse to write, and reads continue. Writes resume after a
  compaction, a defragmentation of each member, and the end of the alarm. No acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 8s
etcd: {quota: 8000000}
workloads:
  - {type: register, clients: 4, rate: 20, keys: 10}
  - {type: create, clients: 2, rate: 10}
faults: []
steps:
  - {step: fill-store, at: 2s, timeout: 60s}
  - {step: compact, after: 3s}
  - {step: defragment, target: etcd}
  - {step: disarm-alarm}
  - {step: wait}
expect:
  unavailability:
    write: {longest: {at_least: 2500ms}}
    read: {longest: {at_most: 2s}}
