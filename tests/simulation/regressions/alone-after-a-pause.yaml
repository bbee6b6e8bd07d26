# A member loses ticks in a pause, and later becomes the only voter. Its deadlines ignored the lost time, so they
# were always in the past, and its driver never waited.
apiVersion: ha/v1
kind: Scenario
name: alone-after-a-pause
world: sim
seed: 19
branches:
  - {at: 0s, seed: 0}
  - {at: 1s, seed: 16650064}
  - {at: 1.2198s, seed: 4915646}
  - {at: 1.9698s, seed: 13165743}
  - {at: 2.3102s, seed: 2175694}
  - {at: 2.509s, seed: 6700167}
  - {at: 3.384s, seed: 8209648}
  - {at: 3.4733s, seed: 6017343}
  - {at: 3.7233s, seed: 12167952}
  - {at: 4.4733s, seed: 3401695}
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external, snapshot_count: 20}
  timings:
    preset: fast
    etcd_heartbeat: 50ms
    etcd_election: 250ms
    load_balancer_check: 250ms
    client_timeout: 2s
experiment:
  name: alone-after-a-pause
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again,
    and the whole cluster recovers after the last fault.
  duration: 5.2233s
  workloads:
    - {type: store, clients: 24, rate: 30, keys: 3}
    - {type: watch}
    - {type: lock, clients: 3, rate: 10, keys: 1}
  faults:
    - {fault: partition, target: etcd-leader, at: 1.0001s, for: 1.5s}
    - {fault: kill, target: etcd-2, at: 1.2199s, for: 250ms}
    - {fault: reset, target: etcd-2, at: 2.3103s}
    - {fault: delay, target: etcd-2, at: 2.5091s, for: 1.25s, latency: 12.5ms}
    - {fault: delay, target: etcd-3, at: 2.5091s, for: 1.25s, latency: 12.5ms}
    - {fault: kill, target: {select: etcd-leader, component: etcd}, at: 2.6341s, for: 250ms}
    - {fault: pause, target: etcd, at: 3.4734s, for: 500ms}
  steps:
    - {step: remove-member, target: etcd-leader, at: 1.425846s}
    - {step: remove-member, target: etcd-leader, after: 250ms}
    - {step: add-member}
  missed_faults: ignored
  observe: 500ms
  internals: [monitors, hiccups]
