apiVersion: ha/v1
kind: System
name: ids
parameters: {storage: disk, timeout: 1s}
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
