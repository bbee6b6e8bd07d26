{apiVersion: ha/v1, kind: Benchmark, name: fidelity, question: 'Does the simulation predict what each failure costs on the
    real Kubernetes, etcd and HAProxy?', measure: fidelity, comparison: stacked-or-external, rounds: 3, real_rounds: 3, agree_at_least: 0.95,
  recorded: ../../docs/comparisons/real/comparison.json}
