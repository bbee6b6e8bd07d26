apiVersion: ha/v1
kind: Benchmark
name: cost-of-repair
question: What does each repair cost, with stacked and with external etcd?
measure: comparison
of: [stacked-3, external-3]
rounds: 1
failures:
- {title: Replace a dead control plane, experiment: replace-control-plane}
- {title: Replace a dead etcd member, experiment: replace-dead-member}
- {title: Restore a snapshot, experiment: restore-from-snapshot}
workloads:
- {type: create, clients: 24, rate: 30}
- {type: register, clients: 6, rate: 10, keys: 10}
world: sim
timings: fast
full_rounds: 1
