apiVersion: ha/v1
kind: Experiment
name: lose-one-of-two
claim: >-
  When one of two control planes is killed, writes and consistent reads fail until it is back. Two etcd members need
  both for a majority.
topologies: [stacked-2]
tuned_for: fast
duration: 12s
observe: 100ms
workloads:
  # Requests wait for their timeout while there is no leader, so few clients would soon all be waiting.
  - {type: register, clients: 24, rate: 20}
  - {type: create, clients: 16, rate: 15}
faults:
  - {fault: kill, target: {select: control-plane, take: one}, at: 2s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_least: 4s, at_most: 10s}}
    read: {longest: {at_least: 4s, at_most: 10s}}
