apiVersion: ha/v1
kind: Experiment
name: stretched-cluster
claim: >-
  When every link among the etcd members takes 10 to 15 ms longer, as between three data centres, writes go on, and no
  acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 9s
observe: 100ms
workloads:
  - {type: register, clients: 8, rate: 30, keys: 10}
faults:
  - {fault: delay, target: etcd, from: etcd, latency: 10ms, jitter: 5ms, at: 2s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_most: 1s}}
