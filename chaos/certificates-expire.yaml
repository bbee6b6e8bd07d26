apiVersion: ha/v1
kind: Experiment
name: certificates-expire
claim: >-
  When the certificates of the control plane expire, the API rejects its clients at once, and running Pods keep serving.
  After a renewal and a restart, the cluster is ready again, and no acknowledged write is lost.
topologies: [stacked-3]
tuned_for: fast
duration: 10s
observe: 100ms
certificates: {expire_at: 2s}
workloads:
  - {type: create, rate: 5}
  - {type: service, rate: 5}
faults: []
steps:
  - {step: renew-certificates, at: 8s, timeout: 5m}  # three real API servers start one after the other
  - {step: wait}
expect:
  unavailability:
    write: {longest: {at_least: 5s}}
