# Repeat this run with the files in inputs/: ha run repeat.yaml
apiVersion: ha/v1
kind: Scenario
name: runbook-on-etcd-3
world: real
seed: 4
topology:
  name: etcd-3
  nodes:
    - {role: etcd, count: 3}
  etcd: {topology: external}
  description: >-
    A store alone, with three etcd hosts and no control plane. It shows what the store itself guarantees.
    Only clients of etcd can use it.
experiment:
  name: runbook
  claim: A script finds the file that it includes.
  duration: 3s
  workloads:
    - {type: put, clients: 1, rate: 8}
  steps:
    - {run: '"$HERE/scripts/note.sh"', target: etcd-1, at: 1s, here: inputs}
  faults: []
