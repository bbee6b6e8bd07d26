apiVersion: ha/v1
kind: Experiment
name: freeze-control-plane
claim: >-
  When the control plane with the active controller-manager freezes with its connections open, its node is marked
  NotReady. The other nodes stay Ready, because their kubelets change to another API server in time.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 12s
observe: 100ms
workloads:
  - {type: create, rate: 5}
faults:
  - {fault: pause, target: controller-manager-leader, at: 2s, for: 8s}
expect:
  recovery:
    controller_manager_takeover: {at_least: 1s, at_most: 4s}
    # The grace period of 5 s counts from the last heartbeat, which is up to 1.04 s old.
    node_not_ready: {at_least: 3.9s, at_most: 8s}
