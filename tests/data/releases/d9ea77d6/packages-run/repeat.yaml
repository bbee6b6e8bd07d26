# Repeat this run with the files in inputs/: ha run repeat.yaml
apiVersion: ha/v1
kind: Scenario
name: faults-on-packaged
world: real
seed: 3
saved_with: {topology: {six: "1.16", storage: disk, timeout: 2s}}
topology:
  name: packaged
  roles:
    server: {command: [python3, '{here}/server.py', disk], ready: {tcp: 8000}}
  client: {type: 'ids:Ids', port: 8000, timeout: 2s}
  promises: [own]
  packages: {conda-forge: [tree=2], debian: [jq=1, hello], python: [six=1.16]}
  upgrade: {python: [six=1.17]}
  workload: ids:UniqueIds
  fuzz: {crashes: all}
  here: inputs
experiment:
  name: faults
  claim: 'packaged keeps its promises: own.'
  duration: 3s
  workloads:
    - {type: own, clients: 1, rate: 15}
  faults:
    - {fault: kill, target: server-1, at: 1s, for: 300ms}
  observe: 200ms
