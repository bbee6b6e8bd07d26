apiVersion: ha/v1
kind: Experiment
name: freeze-member-with-watchdog
claim: >-
  When an etcd member freezes and a watchdog kills it soon after, its connections close, and writes recover before the
  keepalive of the etcd clients expires. No acknowledged write is lost.
topologies: [external-3]
tuned_for: fast
duration: 8s
observe: 100ms
workloads:
  - {type: create, clients: 32, rate: 20}
  - {type: register, clients: 8, rate: 10, keys: 10}
faults:
  - {fault: pause, target: {select: etcd-2, component: etcd}, at: 2s, for: 4s}
  # The watchdog. With upstream timings it acts after 5 s. The kubelet restarts the member.
  - {fault: kill, target: {select: etcd-2, component: etcd}, at: 2.5s, for: 100ms}
expect:
  unavailability:
    write: {longest: {at_most: 3s}}
  degradation:
    write: {longest: {at_most: 3s}}
