apiVersion: ha/v1
kind: Benchmark
name: scale
question: How many nodes and Pods can one control plane manage on this machine?
measure: scale
topology: single-node
timings: upstream
rounds: 1
cases:
- {nodes: 100, pods: 1000}
api_p99_at_most: 1s
