# A snapshot admitted a learner, whose response then confirmed a read. The monitor of reads did not count that response,
# and reported a violation. A bug of ha.selftest.monitors.
apiVersion: ha/v1
kind: Scenario
name: admitted-by-snapshot
world: sim
seed: 534916
branches:
  - {at: 0s, seed: 0}
  - {at: 1s, seed: 10859797}
  - {at: 1.5731s, seed: 2526061}
  - {at: 2.3231s, seed: 6409235}
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external, snapshot_count: 10}
  timings:
    preset: fast
    etcd_heartbeat: 50ms
    etcd_election: 250ms
    load_balancer_check: 250ms
    store_request_timeout: 1.5s
    client_timeout: 2s
  behaviour: hardened
experiment:
  name: admitted-by-snapshot
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again, and
    the whole cluster recovers after the last fault.
  duration: 3.0731s
  workloads:
    - {type: store, clients: 6, rate: 30, keys: 3}
    - {type: lock, clients: 3, rate: 10, keys: 1}
  faults:
    - {fault: delay, target: etcd-1, at: 1.0001s, for: 1.5s, from: etcd-2, latency: 87.5ms}
    - {fault: wipe-disk, target: etcd-3, at: 1.1251s, for: 25ms}
    - {fault: kill, target: etcd-3, at: 1.5732s, for: 50ms}
  missed_faults: ignored
  observe: 500ms
  internals: [monitors, small-buffers]
