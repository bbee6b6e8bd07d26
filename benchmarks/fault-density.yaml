apiVersion: ha/v1
kind: Benchmark
name: fault-density
question: How many more faults does the search inject into a real system than in the release 0.2.0?
measure: release
revision: e1f88f1
topology: etcd
budget: 120s
rounds: 1
search_ratio_at_least: 10
memory_at_most_mib: 2048  # on two cores
