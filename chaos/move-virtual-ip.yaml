apiVersion: ha/v1
kind: Experiment
name: move-virtual-ip
claim: >-
  The virtual IP moves when the load balancer of its holder stops, and again when a holder is killed. Each
  time, writes resume without a repair.
topologies: [stacked-3-vip]
tuned_for: fast
duration: 21s  # until the first node has taken the address back
observe: 100ms
workloads:
  - {type: create, clients: 16, rate: 20}
faults:
  # The check of kubeadm's guide must fail ten times: 3 s with fast timings.
  - {fault: stop, target: {select: virtual-ip-holder, component: load-balancer}, at: 1s, for: 7s}
  - {fault: kill, target: virtual-ip-holder, at: 11s, for: 6s}
expect:
  unavailability:
    write: {longest: {at_most: 5.5s}}
