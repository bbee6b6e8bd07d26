apiVersion: ha/v1
kind: Scenario
name: bad
world: sim
branches:
  - {at: 30s, seed: 1}
  - {at: 1s, seed: 2}
topology: etcd-3
experiment: {name: bad, claim: None., duration: 20s, workloads: [{type: store}], faults: []}
