apiVersion: ha/v1
kind: Benchmark
name: simulation
question: How many seconds of virtual time does a simulated cluster advance in one second of CPU time?
measure: simulation-speed
rounds: 3
cases:
- name: stacked-3, 20 op/s
  topology: stacked-3
  timings: upstream
  workloads:
  - {type: register, clients: 1, rate: 20}
  duration: 60s
  at_least: 30
- {name: 'etcd-3, idle', topology: etcd-3, timings: upstream, duration: 300s, at_least: 200}
