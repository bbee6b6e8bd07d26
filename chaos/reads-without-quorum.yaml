apiVersion: ha/v1
kind: Experiment
name: reads-without-quorum
claim: >-
  While a majority of the etcd members is down, consistent reads and writes fail. Requests to a Service go on, and for a
  while so do cached reads on open connections.
topologies: [stacked-3, external-3]
tuned_for: fast
duration: 14s
workloads:
  - {type: register, clients: 4, rate: 40, keys: 10}
  - {type: cached-read}
  - {type: service}
faults:
  - {fault: kill, target: {select: etcd, take: majority}, at: 3s, for: 5s}
expect:
  unavailability:
    write: {longest: {at_least: 4s, at_most: 11s}}
    read: {longest: {at_least: 4s, at_most: 11s}}
    # The load balancer removes all API servers, but keeps their connections. In a longer fault, liveness probes restart
    # them, and cached reads stop as well.
    cached-read: {longest: {at_most: 2s}}
    service: {longest: {at_most: 1s}}
