# Two bits close to each other flipped, and were repaired in the same order. The repair of the first one found a changed
# context and gave up, so the member stayed damaged. A bug of ha.world.sim.
apiVersion: ha/v1
kind: Scenario
name: two-flipped-bits
world: sim
seed: 300074
topology:
  name: etcd-2
  nodes:
    - {role: etcd, count: 2}
  etcd: {topology: external, snapshot_count: 20}
  timings: {preset: fast, etcd_heartbeat: 50ms, etcd_election: 250ms, load_balancer_check: 250ms}
  behaviour: hardened
experiment:
  name: two-flipped-bits
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again, and the
    whole cluster recovers after the last fault.
  duration: 3.5s
  workloads:
    - {type: store, rate: 20, keys: 1}
  faults:
    - {fault: bit-flip, target: {select: etcd-1, component: etcd}, at: 1.25s}
    - {fault: kill, target: {select: etcd-1, component: etcd}, at: 1.275s, for: 125ms}
    - {fault: bit-flip, target: etcd-1, at: 1.25s, for: 50ms}
  missed_faults: ignored
  observe: 200ms
  liveness: {core: [etcd-1, etcd-2], within: 48s}
