"""Publish a run of the store benchmark in the documentation.

    uv run ha bench store-throughput --out runs/store
    uv run python docs/publish_throughput.py runs/store

It replaces everything between the title of the page and its first section.
"""

from __future__ import annotations

import sys
from pathlib import Path

import msgspec

from ha.history.benchmark import BenchmarkResult
from ha.report.benchmark import RESULT

result = msgspec.json.decode((Path(sys.argv[1]) / RESULT).read_bytes(), type=BenchmarkResult)
if result.measure != "store-throughput" or any(len(row.ours_rounds) < result.rounds for row in result.rows):
    sys.exit(f"{sys.argv[1]} is no complete run of store-throughput")
page = Path(__file__).parent / "explanation" / "store-throughput.md"
data = page.with_suffix(".json")
published = msgspec.structs.replace(result, run_dir="", repeat="ha bench store-throughput")
data.write_bytes(msgspec.json.encode(published) + b"\n")

ratios = [row.ratio for row in result.rows if row.ratio is not None]
lines = [
    f"**Our store serves {min(ratios):.2f} to {max(ratios):.2f} times as many requests as etcd.**",
    f"It is at least as fast in {sum(ratio >= 1 for ratio in ratios)} of {len(ratios)} cases.",
    "",
    f"Requests per second as medians of {result.rounds} rounds, with etcd {result.versions['etcd']}",
    f"on {result.machine.cores} cores, on {result.started[:10]} ([data]({data.name})):",
    "",
    "| clients x request | ours | etcd | ratio | range of the ratio |",
    "|---|--:|--:|--:|--:|",
    *(
        f"| {row.name} | {row.ours:,.0f} | {row.reference:,.0f} | **{row.ratio:.2f}** "
        f"| {min(row.ratio_rounds):.2f} to {max(row.ratio_rounds):.2f} |"
        for row in result.rows
    ),
]
text = page.read_text(encoding="utf-8")
page.write_text("\n".join([text.partition("\n")[0], "", *lines, text[text.index("\n## ") :]]), encoding="utf-8")
