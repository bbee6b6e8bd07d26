# It passes, and fails with --set target=etcd, which kills every member.
apiVersion: ha/v1
kind: Experiment
name: quorum
claim: Writes continue after a member is killed.
parameters: {target: etcd-1}
topologies: [etcd-3]
duration: 4s
workloads: [{type: put, clients: 6, rate: 20}]
faults:
  - {fault: kill, target: "{target}", at: 1s, for: 2s}
expect:
  unavailability:
    write: {longest: {at_most: 1500ms}}
