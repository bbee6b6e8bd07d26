"""Runs the README's first command with this checkout and with an earlier revision, in turn.

    uv run python benchmarks/first_run.py d9ea77d6 > docs/benchmarks/first-run.csv

Both use this Python and its libraries, with compiled bytecode. The processor time includes every process of the
cluster. Each run is a row on the standard output, and a summary goes to the standard error. Use an idle machine.
"""

from __future__ import annotations

import argparse
import csv
import os
import subprocess
import sys
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory
from typing import NamedTuple

from ha.report.conclusion import conclusion
from ha.report.directory import load
from ha.world.real.resource_usage import children_cpu_s

CHECKOUT = Path(__file__).resolve().parents[1]


class Measurement(NamedTuple):
    version: str
    seed: int
    core_s: float
    verdict: str
    too_busy: str
    cost: str


def export(revision: str, folder: Path) -> None:
    archive = subprocess.run(["git", "-C", CHECKOUT, "archive", revision], stdout=subprocess.PIPE, check=True)
    folder.mkdir()
    subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)


def measure(version: str, source: Path, seed: int) -> Measurement:
    with TemporaryDirectory() as scratch:
        directory = Path(scratch, "run")
        arguments = ["run", "stacked-3", "--seed", str(seed), "--out", str(directory)]
        before_s = children_cpu_s()
        process = subprocess.run(
            [sys.executable, "-P", "-m", "ha.cli.main", *arguments],
            env=os.environ | {"PYTHONPATH": str(source)},
            cwd=scratch,
            capture_output=True,
            text=True,
            check=False,
        )
        core_s = round(children_cpu_s() - before_s, 1)
        if not (directory / "result.json").exists():
            sys.exit(f"the run of {version} has no result:\n{process.stderr}")
        run = load(directory)
        return Measurement(version, seed, core_s, run.result.verdict, run.result.overload or "", conclusion(run).cost)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("revision", help="the commit to compare with")
    parser.add_argument("--rounds", type=int, default=10)
    options = parser.parse_args()
    rows = csv.writer(sys.stdout, lineterminator="\n")
    rows.writerow(Measurement._fields)
    ratios = []
    with TemporaryDirectory() as scratch:
        sources = {"checkout": CHECKOUT, options.revision: Path(scratch, "earlier")}
        export(options.revision, sources[options.revision])
        for source in sources.values():
            subprocess.run([sys.executable, "-m", "compileall", "-q", source / "ha"], check=True)
        for seed in range(1, options.rounds + 1):
            order = sorted(sources, reverse=seed % 2 == 0)
            runs = {version: measure(version, sources[version], seed) for version in order}
            rows.writerows(runs.values())
            ratios.append(runs["checkout"].core_s / runs[options.revision].core_s)
    print(f"ratio of processor times: {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})", file=sys.stderr)


if __name__ == "__main__":
    main()
