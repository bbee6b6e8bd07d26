# A kubelet that was killed next to a paused etcd never started again, and the attempt ended the run: the simulation let
# no process start on a node with a paused one. SIGSTOP stops processes, not nodes. A bug of ha.world.sim.
apiVersion: ha/v1
kind: Scenario
name: paused-neighbour
world: sim
seed: 129
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external}
  timings: fast
  behaviour: hardened
experiment:
  name: paused-neighbour
  claim: A killed kubelet starts again while an etcd process on its node is paused.
  duration: 6s
  workloads:
    - {type: store, rate: 20, keys: 3}
  faults:
    - {fault: pause, target: {select: etcd-1, component: etcd}, at: 1s, for: 3s}
    - {fault: kill, target: {select: etcd-1, component: kubelet}, at: 1500ms, for: 2s}
