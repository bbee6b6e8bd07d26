apiVersion: ha/v1
kind: Benchmark
name: api
question: How many cached reads, writes and watch events does an API server deliver per second of CPU time?
measure: api
topology: single-node
timings: upstream
rounds: 3
duration: 2s
watchers: 100
object_bytes: 1024
