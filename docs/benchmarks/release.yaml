{apiVersion: ha/v1, kind: Benchmark, name: release, question: 'How much faster are a simulated run and the search than in
    the release 0.1.0?', measure: release, revision: dd3a76e, topology: stacked-3, rounds: 3, cycles: 1, run_ratio_at_most: 0.5,
  search_ratio_at_least: 3, memory_at_most_mib: 1024}
