apiVersion: ha/v1
kind: Experiment
name: freeze-follower
claim: No acknowledged write is lost while the node of an etcd follower is frozen.
topologies: [external-3, stacked-3]
tuned_for: upstream
duration: 58s
workloads:
  - {type: create, clients: 64, rate: 20}
faults:
  - {fault: pause, target: {select: etcd-followers, take: one}, at: 3s, for: 52s}
