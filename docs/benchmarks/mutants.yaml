apiVersion: ha/v1
kind: Benchmark
name: mutants
question: Does fuzzing find planted bugs, how soon, with which checker, and how small is the schedule that shows them?
measure: mutants
topology: stacked-3
rounds: 1
within: 120s
shrink: 5s
faults_at_most: 4
mutants: [acknowledge-before-sync, election-by-wall-clock, list-after-cache-timeout, relabelled-object-stays, truncate-acknowledged]
