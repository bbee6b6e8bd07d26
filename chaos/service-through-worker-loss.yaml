apiVersion: ha/v1
kind: Experiment
name: service-through-worker-loss
claim: >-
  When a worker dies, a Service still sends requests to its Pods until the node is marked NotReady. New Pods start on
  other nodes only after the toleration has passed.
topologies: [one-control-plane]
tuned_for: fast
duration: 43s
observe: 100ms
workloads:
  - {type: service, rate: 4}
  - {type: deployment}
  - {type: create, clients: 1, rate: 1}
faults:
  - {fault: kill, target: {select: worker, take: one}, at: 2s, for: 39s}
expect:
  unavailability:
    service: {longest: {at_most: 3s}}
  recovery:
    # The grace period of 5 s counts from the last heartbeat, which is up to 1.04 s old.
    node_not_ready: {at_least: 3.9s, at_most: 8s}
    pods_running_elsewhere: {at_least: 33.9s, at_most: 39s}
