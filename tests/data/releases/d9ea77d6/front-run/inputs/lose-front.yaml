apiVersion: ha/v1
kind: Experiment
name: lose-front
claim: The virtual IP moves.
topologies: [my-cluster.yaml]
duration: 14s
workloads: [{type: create, clients: 1, rate: 2}]
faults: [{fault: kill, target: load-balancer-1, at: 2s, for: 9s}]
