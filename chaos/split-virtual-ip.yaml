apiVersion: ha/v1
kind: Experiment
name: split-virtual-ip
claim: >-
  When the load balancers cannot hear each other, both hold the virtual IP until the partition heals. Connections break
  whenever clients change sides, but both serve, and no acknowledged write is lost.
topologies: [stacked-3-vip]
tuned_for: fast
duration: 8s
observe: 100ms
workloads:
  - {type: create, clients: 4, rate: 20}
  - {type: register, clients: 4, rate: 10, keys: 10}
faults:
  - {fault: partition, target: load-balancer, from: load-balancer, at: 2s, for: 3s}
expect:
  split_brain: {at_least: 2s, at_most: 5s}
  unavailability:
    write: {longest: {at_most: 2s}}
