apiVersion: ha/v1
kind: Scenario
name: bad
topology:
  name: mine
  nodes: [{role: control-plane, count: 3}, {role: etcd, count: 3}, {role: worker}]
  etcd: {topology: external, engine: etcd}
experiment:
  name: inline
  claim: Whatever.
  duration: 20s
  workloads: [{type: register}]
  faults:
    - {fault: pause, target: etcd-leader, at: 1s, for: 1s}
    - {fault: partition, target: etcd-leader, at: 3s, for: 1s}
    - {fault: wipe-disk, target: {select: etcd-2, component: etcd}, at: 5s, for: 1s}
    - {fault: clock-rate, rate: 2, target: all, at: 7s, for: 1s}
    - {fault: ring-partition, target: all, at: 9s, for: 1s}
    - {fault: delay, latency: 10ms, target: control-plane, from: {select: etcd, take: one}, at: 11s, for: 1s}
    - {fault: refuse, target: etcd-leader, from: control-plane, at: 13s, for: 1s}
    - {fault: partition, target: worker-1, at: 15s, for: 1s}
