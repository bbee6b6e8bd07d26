apiVersion: ha/v1
kind: Benchmark
name: stacked-or-external
question: What does each failure cost the users of a cluster, with stacked and with external etcd?
measure: comparison
of: [stacked-3, external-3]
rounds: 7
full_rounds: 1
pace: 0.4
failures:
- {title: Lose one control plane, experiment: kill-control-plane}
- {title: Lose the etcd leader's machine, experiment: kill-etcd-leader}
- {title: Lose two control planes, experiment: lose-two-control-planes}
- {title: Lose a control plane and an etcd member, experiment: double-failure, stacked: lose-two-control-planes}
- {title: Lose the etcd quorum, experiment: lose-quorum-and-recover}
- {title: Freeze the etcd leader's machine, experiment: pause-etcd-leader}
- {title: Isolate the etcd leader's machine, experiment: isolate-etcd-leader}
- {title: Slow disk on the etcd leader, experiment: slow-disk-on-leader}
- {title: Restart all machines one by one, experiment: rolling-restart-external, stacked: rolling-restart}
- {title: Power cut of all machines, experiment: cold-restart}
workloads:
- {type: create, clients: 32, rate: 60}
- {type: register, clients: 16, rate: 30, keys: 10}
- {type: cached-read, rate: 30}
- {type: service, rate: 50}
- {type: rollout, replicas: 1, rate: 0.7}
- {type: replacement, replicas: 2, rate: 0.7}
engine: etcd
