# A kubelet was restarted with the manifests that it had when its back-off began. They forced a new cluster a second
# time, which removed the member that had joined meanwhile.
apiVersion: ha/v1
kind: Scenario
name: restart-with-old-manifests
world: sim
seed: 4113
branches:
  - {at: 0s, seed: 0}
  - {at: 4s, seed: 10715226}
  - {at: 5.8848s, seed: 16236444}
  - {at: 8.8848s, seed: 1724496}
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external, snapshot_count: 10}
  behaviour: hardened
experiment:
  name: restart-with-old-manifests
  claim: >-
    Under any faults no acknowledged write is lost and every invariant holds. A healed core serves again,
    and the whole cluster recovers after the last fault.
  duration: 13.886s
  workloads:
    - {type: store, clients: 12, rate: 7.5, keys: 3}
    - {type: query, clients: 6, rate: 2.5}
  faults:
    - {fault: refuse, target: etcd-leader, at: 4.0001s, for: 2s}
    - {fault: refuse, target: etcd-followers, at: 4.0001s, for: 2s}
    - {fault: reset, target: etcd-leader, at: 4.1001s}
    - {fault: partition, target: etcd-leader, at: 6.8849s, for: 2s, direction: inbound}
    - {fault: kill, target: {select: etcd, component: kubelet}, at: 9.8849s, for: 4s}
  steps:
    - {step: force-new-cluster, target: etcd-3, at: 5.110624s}
    - {step: add-member}
  missed_faults: ignored
  observe: 500ms
  internals: [monitors, small-buffers]
