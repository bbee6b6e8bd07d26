apiVersion: ha/v1
kind: Benchmark
name: front-settings
question: Which single setting frees clients in Go from a faulty API server?
measure: comparison
of: [stacked-3, ../../../benchmarks/front-settings/shutdown-sessions.yaml, ../../../benchmarks/front-settings/quick-checks.yaml,
  ../../../benchmarks/front-settings/quick-shutdown.yaml, ../../../benchmarks/front-settings/goaway-chance.yaml]
programs: real
rounds: 1
hold: until-settled
failures:
- {title: Freeze an etcd follower's machine, experiment: freeze-follower}
- {title: Cut a follower from its peers, experiment: cut-follower-from-peers}
workloads:
- {type: create, clients: 48, rate: 100}
- {type: create, connection: kept, clients: 12, rate: 60}
- {type: register, clients: 12, rate: 25, keys: 10}
full_rounds: 1
