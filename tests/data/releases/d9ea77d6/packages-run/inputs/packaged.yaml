apiVersion: ha/v1
kind: System
name: packaged
parameters: {storage: disk, timeout: 1s, six: "1.16"}
packages:
  conda-forge: [tree=2]
  debian: [jq=1, hello]
  python: ["six={six}"]
upgrade: {python: [six=1.17]}
roles:
  server:
    count: 1
    command: [python3, "{here}/server.py", "{storage}"]
    ready: {tcp: 8000}
client: {type: "ids:Ids", port: 8000, timeout: "{timeout}"}
promises: [own]
workload: "ids:UniqueIds"
fuzz: {crashes: all}
experiment:
  duration: 3s
  workloads: [{type: own, clients: 1, rate: 15}]
  faults: [{fault: kill, target: server-1, at: 1s, for: 300ms}]
