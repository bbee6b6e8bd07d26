# A hiccup lost a write that the scheduler's fence would have refused. The monitor reported a write without a Lease.
apiVersion: ha/v1
kind: Scenario
name: lost-write-of-a-deposed-leader
world: sim
seed: 1049590618
branches:
  - {at: 0s, seed: 0}
  - {at: 1s, seed: 4617461}
  - {at: 1.1842s, seed: 2111063}
  - {at: 1.1846s, seed: 8198164}
  - {at: 1.1849s, seed: 11288951}
  - {at: 1.6849s, seed: 7714778}
  - {at: 2.4349s, seed: 6999730}
  - {at: 3.1849s, seed: 7444553}
topology:
  name: stacked-3
  nodes:
    - {role: control-plane, count: 3}
    - {role: worker, count: 2}
  etcd: {snapshot_count: 100}
  timings:
    preset: fast
    etcd_heartbeat: 50ms
    etcd_election: 250ms
    lease_retry_period: 300ms
    node_monitor_grace: 1.5s
    pod_eviction_toleration: 1s
    container_backoff_max: 4s
    load_balancer_check: 500ms
experiment:
  name: lost-write-of-a-deposed-leader
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again,
    and the whole cluster recovers after the last fault.
  duration: 3.976s
  workloads:
    - {type: register, clients: 12, rate: 12, keys: 2, reads: get-and-list}
    - {type: query, clients: 3, rate: 7}
    - {type: churn, rate: 1}
    - {type: deployment, replicas: 3}
    - {type: watch, clients: 7}
  faults:
    - {fault: pause, target: {select: scheduler-leader, component: kube-scheduler}, at: 1.0001s, for: 2.7s}
    - {fault: clock-offset, target: scheduler-leader, at: 1.0251s, for: 2.95s, offset: -30s}
    - {fault: reset, target: control-plane-3, at: 1.1843s}
    - {fault: partition, target: control-plane-3, at: 1.1847s, for: 1.25s, from: etcd, direction: inbound}
    - {fault: partition, target: control-plane-1, at: 1.185s, for: 50ms}
  steps:
    - {step: move-leader, target: control-plane-1, at: 1.173285s, after: 750ms}
    - {step: move-leader, target: control-plane-2, after: 75ms}
    - {step: move-leader, target: control-plane-1}
  missed_faults: ignored
  observe: 500ms
  internals: [monitors, hiccups]
