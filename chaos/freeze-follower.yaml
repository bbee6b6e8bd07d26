apiVersion: ha/v1
kind: Experiment
name: freeze-follower
claim: >-
  When the machine of an etcd follower freezes, some writes fail until the load balancer or the keepalive of the etcd
  clients gives up on it. Then all succeed, and no acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 12s
observe: 100ms
workloads:
  - {type: create, clients: 32, rate: 20}
  - {type: register, clients: 8, rate: 10, keys: 10}
faults:
  - {fault: pause, target: {select: etcd-followers, take: one}, at: 2s, for: 8s}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
  degradation:
    write: {longest: {at_most: 6.5s}}
