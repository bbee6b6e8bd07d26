apiVersion: ha/v1
kind: Experiment
name: slow-disks-stop-writes
claim: >-
  When every sync of all etcd members takes three times the election timeout, writes queue up and time out. Hardly any
  succeeds until the disks are fast again, and no acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 12s
observe: 100ms
workloads:
  - {type: create, rate: 10}
faults:
  - {fault: slow-disk, target: {select: etcd, component: etcd}, latency: 300ms, at: 2s, for: 5s}
expect:
  unavailability:
    write: {total: {at_least: 4s}, longest: {at_most: 11s}}
