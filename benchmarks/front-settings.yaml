apiVersion: ha/v1
kind: Benchmark
name: front-settings
question: Which single setting frees clients in Go from a faulty API server?
measure: comparison
of:
  - stacked-3
  - front-settings/shutdown-sessions.yaml
  - front-settings/quick-checks.yaml
  - front-settings/quick-shutdown.yaml
  - front-settings/goaway-chance.yaml
programs: real
rounds: 3
hold: until-settled
failures:
  - {title: Freeze an etcd follower's machine, experiment: freeze-follower}
  - {title: A follower's machine goes silent, experiment: silence-follower}  # a machine without power is silent too
  - {title: Cut a follower from its peers, experiment: cut-follower-from-peers}
workloads:
  - {type: create, clients: 48, rate: 100}
  - {type: create, connection: kept, clients: 12, rate: 60}
  - {type: register, clients: 12, rate: 25, keys: 10}
