apiVersion: ha/v1
kind: Experiment
name: move-virtual-ip
claim: >-
  The virtual IP moves when the load balancer of its holder stops, and again when the new holder loses its power. Each
  time, writes resume without a repair.
topologies: [stacked-3-vip]
tuned_for: fast
duration: 15s
observe: 100ms
workloads:
  - {type: create, clients: 16, rate: 20}
faults:
  - {fault: stop, target: {select: virtual-ip-holder, component: load-balancer}, at: 1s, for: 4s}
  - {fault: kill, target: virtual-ip-holder, at: 9s, for: 4s}
expect:
  unavailability:
    write: {longest: {at_most: 2.5s}}
