# Repeat this run with the files in inputs/: ha run repeat.yaml
apiVersion: ha/v1
kind: Scenario
name: faults-on-ids
world: real
seed: 2
saved_with: {topology: {storage: memory, timeout: 1s}}
topology:
  name: ids
  roles:
    server: {command: [python3, '{here}/server.py', memory], ready: {tcp: 8000}}
  client: {type: 'ids:Ids', port: 8000}
  promises: [own]
  workload: ids:UniqueIds
  fuzz: {crashes: all}
  here: inputs
experiment:
  name: faults
  claim: 'ids keeps its promises: own.'
  duration: 3s
  workloads:
    - {type: own, clients: 1, rate: 15}
  faults:
    - {fault: kill, target: server-1, at: 1s, for: 300ms}
  observe: 200ms
