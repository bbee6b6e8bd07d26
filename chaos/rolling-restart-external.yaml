apiVersion: ha/v1
kind: Experiment
name: rolling-restart-external
claim: >-
  When three etcd hosts and then three control planes restart one after the other, as in an upgrade, no acknowledged
  write is lost, and clients see only short outages.
topologies: [external-3]
tuned_for: fast
duration: 21s
observe: 100ms
workloads:
  - {type: register, rate: 20}
  - {type: create, rate: 20}
faults:
  - {fault: restart, target: etcd-1, at: 2s}
  - {fault: restart, target: etcd-2, at: 5s}
  - {fault: restart, target: etcd-3, at: 8s}
  - {fault: restart, target: control-plane-1, at: 11s}
  - {fault: restart, target: control-plane-2, at: 14s}
  - {fault: restart, target: control-plane-3, at: 17s}
expect:
  unavailability:
    write: {longest: {at_most: 4s}}
    read: {longest: {at_most: 4s}}
