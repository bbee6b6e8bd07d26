apiVersion: ha/v1
kind: Benchmark
name: mutations
question: How many bugs that nobody chose does the search find, and which branches does it reach?
measure: mutations
topology: stacked-3
rounds: 1
seed: 1
count: 100
within: 30s  # processor time
found_at_least: 85
