# Found by ha fuzz, seed 1: The id 1 was issued twice, and 16 more like it.
# It failed again in 5 of 5 runs.
# Repeat: ha run /home/user/project/repro-1.yaml
apiVersion: ha/v1
kind: Scenario
name: fuzz-1
world: real
seed: 1
saved_with: {topology: {storage: memory, timeout: 1s}}
topology:
  name: ids
  roles:
    server: {command: [python3, '{here}/server.py', memory], ready: {tcp: 8000}}
  client: {type: 'ids:Ids', port: 8000}
  promises: [own]
  workload: ids:UniqueIds
  fuzz: {crashes: all}
  here: promise-run/inputs
experiment:
  name: fuzz-1
  claim: The promises hold under random faults.
  duration: 3m4s
  workloads:
    - {type: own, clients: 1, rate: 15}
  faults:
    - {fault: power-cut, target: all, follows: end, at: 2.5s, when: recovered, after: 110ms, for: 1.13s}
  missed_faults: ignored
  observe: 400ms
