apiVersion: ha/v1
kind: Benchmark
name: network
question: What does a network stack for every node cost, and how exact are its faults?
measure: network
rounds: 5
nodes: 5
connections: [1, 20]
delay: 10ms
loss: 0.1
packets: 100000  # chance alone moves the loss of one round by 1 % of its value (one standard deviation)
set_up_at_most: 200ms
rate_at_least: 0.7
error_at_most: 0.05
