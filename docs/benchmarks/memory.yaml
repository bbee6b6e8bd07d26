apiVersion: ha/v1
kind: Benchmark
name: memory
question: How much memory does a highly available cluster need, and how does it grow with the number of objects?
measure: memory
topology: stacked-3
timings: upstream
rounds: 1
objects: 2000
idle_at_most_mib: 350
total_at_most_mib: 600
real: {idle_at_most_mib: 1536}
