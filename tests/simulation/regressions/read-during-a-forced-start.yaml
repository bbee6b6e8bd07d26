# A read arrives while a member forces a new cluster, and is served afterwards. The monitor compared it with the
# abandoned history, and reported a stale read.
apiVersion: ha/v1
kind: Scenario
name: read-during-a-forced-start
world: sim
seed: 4001
branches:
  - {at: 0s, seed: 0}
  - {at: 1s, seed: 16508551}
  - {at: 1.625s, seed: 16417443}
  - {at: 1.7183s, seed: 16707028}
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external, snapshot_count: 10}
  behaviour: hardened
  timings:
    preset: fast
    etcd_heartbeat: 50ms
    etcd_election: 250ms
    load_balancer_check: 250ms
    store_request_timeout: 1.5s
    client_timeout: 2s
experiment:
  name: read-during-a-forced-start
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again,
    and the whole cluster recovers after the last fault.
  duration: 2.251s
  workloads:
    - {type: store, clients: 6, rate: 30, keys: 3}
  faults:
    - {fault: delay, target: etcd-2, at: 1.0001s, for: 1.25s, latency: 50ms}
    - {fault: delay, target: etcd-3, at: 1.0001s, for: 1.25s, latency: 50ms}
    - {fault: kill, target: {select: etcd-leader, component: etcd}, at: 1.1251s, for: 250ms}
    - {fault: pause, target: etcd-1, at: 1.7184s, for: 250ms}
  steps:
    - {step: force-new-cluster, target: etcd-1, at: 1.130121s, after: 250ms}
    - {step: add-member, after: 75ms}
  missed_faults: ignored
  observe: 500ms
  internals: [monitors, small-buffers, hiccups]
