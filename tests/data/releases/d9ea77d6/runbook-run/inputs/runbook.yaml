apiVersion: ha/v1
kind: Experiment
name: runbook
claim: A script finds the file that it includes.
topologies: [etcd-3]
tuned_for: upstream
duration: 3s
workloads: [{type: put, clients: 1, rate: 8}]
faults: []
steps: [{run: '"$HERE/scripts/note.sh"', target: etcd-1, at: 1s}]
