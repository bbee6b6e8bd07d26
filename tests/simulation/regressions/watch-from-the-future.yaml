# A watcher changed members and resumed at one that lagged, from a revision that this member did not have yet. Then the
# member loaded a snapshot and sent events that the watcher had already seen: after a snapshot, a watch continued from the
# revision of the snapshot instead of its own. A bug of our store.
apiVersion: ha/v1
kind: Scenario
name: watch-from-the-future
world: sim
seed: 30902
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external, snapshot_count: 20}
  timings: {preset: fast, etcd_heartbeat: 50ms, etcd_election: 250ms, load_balancer_check: 250ms}
  behaviour: hardened
experiment:
  name: watch-from-the-future
  claim: A watch that resumes at a revision that its member does not have yet receives no event twice.
  duration: 8.75s
  workloads:
    - {type: store, rate: 10, keys: 1}
    - {type: watch, clients: 8}
  faults:
    - {fault: kill, target: etcd-leader, at: 500ms, for: 500ms, every: 1s}
    - {fault: refuse, target: etcd-followers, at: 250ms}
  missed_faults: ignored
  observe: 200ms
  liveness: {core: [etcd-1, etcd-2, etcd-3], within: 48s}
