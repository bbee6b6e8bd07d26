apiVersion: ha/v1
kind: Benchmark
name: failover
question: How long does a store acknowledge no writes after it loses its leader, compared with the real etcd with equal timeouts?
measure: failover
topology: etcd-3
rounds: 5
cases:
- {fault: kill, etcd_heartbeat: 100ms, etcd_election: 1s, ratio_at_most: 1.1}
- {fault: kill, etcd_heartbeat: 10ms, etcd_election: 100ms, ratio_at_most: 1.1}
- {fault: pause, etcd_heartbeat: 100ms, etcd_election: 1s, ratio_at_most: 1.1}
- {fault: pause, etcd_heartbeat: 10ms, etcd_election: 100ms, ratio_at_most: 1.1}
