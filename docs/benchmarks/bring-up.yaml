apiVersion: ha/v1
kind: Benchmark
name: bring-up
question: How long does a cluster take from its start until it is ready and has acknowledged a write?
measure: bring-up
rounds: 3
of: [single-node, stacked-3, external-3, stacked-5]
real:
- {topology: stacked-3, at_most: 20s}
