apiVersion: ha/v1
kind: Experiment
name: rolling-restart-external
claim: >-
  When three etcd hosts and then three control planes restart one after the other, as in an upgrade, no acknowledged
  write is lost, and clients see only short outages.
topologies: [external-3]
tuned_for: fast
duration: 31s
observe: 100ms
workloads:
  - {type: register, rate: 20}
  - {type: create, rate: 20}
faults:
  - {fault: restart, target: etcd-1, at: 2s}
  - {fault: restart, target: etcd-2, at: 7s}
  - {fault: restart, target: etcd-3, at: 12s}
  - {fault: restart, target: control-plane-1, at: 17s}
  - {fault: restart, target: control-plane-2, at: 22s}
  - {fault: restart, target: control-plane-3, at: 27s}
expect:
  unavailability:
    write: {longest: {at_most: 4s}}
    read: {longest: {at_most: 4s}}
