apiVersion: ha/v1
kind: Benchmark
name: load-balancer
question: How much does our load balancer relay per second of CPU time, and how much latency does it add, compared with HAProxy?
measure: load-balancer
topology: stacked-3
timings: upstream
rounds: 3
duration: 1.5s
cases:
- {load: gets, connections: 1}
- {load: gets, connections: 64, at_least: 0.45}
- {load: connections, connections: 16}
- {load: bulk, connections: 4, at_least: 1}
