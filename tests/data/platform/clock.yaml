apiVersion: ha/v1
kind: Experiment
name: clock
claim: The store works while its clock is an hour ahead.
topologies: [store.yaml]
duration: 3s
observe: 1s
workloads: [{type: register, clients: 1, rate: 10, keys: 1}]
faults:
  - {fault: clock-offset, target: store, offset: 1h, at: 1500ms, for: 1s}
