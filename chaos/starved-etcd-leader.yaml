apiVersion: ha/v1
kind: Experiment
name: starved-etcd-leader
claim: >-
  When a CPU limit leaves the etcd leader a fiftieth of a processor, requests are slow and the leader may change, but no
  acknowledged write is lost.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: register, clients: 8, rate: 50, keys: 10}
  - {type: create, clients: 8, rate: 20}
faults:
  - {fault: throttle, target: {select: etcd-leader, component: etcd}, share: 0.02, at: 2s, for: 5s}
