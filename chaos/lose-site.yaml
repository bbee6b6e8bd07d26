apiVersion: ha/v1
kind: Experiment
name: lose-site
claim: >-
  When one of three sites goes down, the other two keep the quorum, and no acknowledged write is lost. Every write
  then waits for the far site.
topologies: [three-sites]
tuned_for: fast
duration: 10s
observe: 100ms
workloads:
  - {type: create, clients: 8, rate: 20}
faults:
  - {fault: kill, target: "site:near", at: 2s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_most: 4s}}
