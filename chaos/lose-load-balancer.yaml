apiVersion: ha/v1
kind: Experiment
name: lose-load-balancer
claim: >-
  When the active load balancer is killed, no write succeeds until it is back or another one has taken its address. Then
  writes resume, and no acknowledged write is lost.
topologies: [stacked-3, external-3, stacked-3-vip]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: create, clients: 32, rate: 20}
  - {type: register, clients: 8, rate: 10, keys: 10}
faults:
  - {fault: kill, target: load-balancer-leader, at: 2s, for: 3s}
expect:
  unavailability:
    write: {longest: {at_least: 2s, at_most: 7s}}
  unavailability_with_virtual_ip:
    write: {longest: {at_most: 2.5s}}
