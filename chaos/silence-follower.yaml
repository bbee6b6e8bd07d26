apiVersion: ha/v1
kind: Experiment
name: silence-follower
claim: >-
  When all packets to and from the machine of an etcd follower vanish, some writes fail until the connections to it
  time out. Then all succeed, and no acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: create, clients: 32, rate: 20}
  - {type: register, clients: 8, rate: 10, keys: 10}
faults:
  - {fault: partition, target: {select: etcd-followers, take: one}, at: 2s, for: 6s}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
  degradation:
    write: {longest: {at_most: 4s}}
