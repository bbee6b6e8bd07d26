"""Measure and publish the results that the documentation shows. Use a quiet machine and a clean checkout.

    uv run python docs/publish.py comparisons     # docs/comparisons
    uv run python docs/publish.py benchmarks      # docs/benchmarks
    uv run python docs/publish.py failover scale  # single results

A published run is a benchmark of the catalogue with the changes in `RUNS`, which bound its time. The changed file is
published with the result, so that ``ha bench`` can repeat it. Paths of this machine are left out.
"""

from __future__ import annotations

import argparse
import subprocess  # noqa: TID251  (a script, not a component)
import sys
import tempfile
from pathlib import Path
from typing import get_args

import msgspec
import yaml

from ha.history.benchmark import BenchmarkResult
from ha.history.comparison import ComparisonResult
from ha.manual.comparison import MEASURED, RECORDED, SIMULATED
from ha.report import benchmark, comparison
from ha.spec.vocabulary import MutantName

ROOT = Path(__file__).resolve().parents[1]
RUNS: dict[str, dict[str, object]] = {
    MEASURED: {"engine": "etcd", "rounds": 7, "full_rounds": 1},
    SIMULATED: {"world": "sim", "timings": "upstream", "rounds": 21, "full_rounds": 1},
    "api": {},
    "bring-up": {"rounds": 3},
    "checker": {"rounds": 3},
    "failover": {"rounds": 5},
    "load-balancer": {"rounds": 3},
    "memory": {"rounds": 1},
    "network": {},
    "scale": {"cases": [{"nodes": 100, "pods": 1000}]},
    "simulation": {"rounds": 3},
    "mutants": {"rounds": 1, "shrink": "5s", "mutants": sorted(get_args(MutantName))[::13]},
    "store-throughput": {},
}
GROUPS = {"comparisons": list(RECORDED), "benchmarks": [name for name in RUNS if name not in RECORDED]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="+", choices=[*GROUPS, *RUNS], metavar="NAME", help="one of: %(choices)s")
    names = [name for word in parser.parse_args().names for name in GROUPS.get(word, [word])]
    (ROOT / "runs").mkdir(exist_ok=True)
    directory = Path(tempfile.mkdtemp(prefix="publish-", dir=ROOT / "runs"))
    # Measure everything first: a changed file would mark the commit of the next result as dirty.
    measured = [name for name in names if measure(name, directory)]
    for name in measured:
        publish(name, directory)
    subprocess.run([sys.executable, "-m", "ha.manual"], cwd=ROOT, check=True)
    if missing := [name for name in names if name not in measured]:
        sys.exit(f"no result: {' '.join(missing)}; see {directory}")


def measure(name: str, directory: Path) -> bool:
    """Run one benchmark. Return whether it has a complete result, which may miss a target."""
    source = ROOT / "benchmarks" / f"{'stacked-or-external' if name in RECORDED else name}.yaml"
    file, out = directory / f"{name}.yaml", directory / name
    fields = yaml.safe_load(source.read_text(encoding="utf-8")) | RUNS[name]
    file.write_text(yaml.safe_dump(fields, sort_keys=False, default_flow_style=None, width=120), encoding="utf-8")
    command = [sys.executable, "-m", "ha.cli.main", "bench", str(file), "--out", str(out)]
    code = subprocess.run(command, cwd=ROOT, check=False).returncode  # noqa: S603
    return code in (0, 1) and (out / (comparison.RESULT if name in RECORDED else benchmark.RESULT)).exists()


def publish(name: str, directory: Path) -> None:
    """Copy a result, and the file that produced it, into ``docs``."""
    result: ComparisonResult | BenchmarkResult
    if name in RECORDED:
        data = Path("docs", "comparisons", name, comparison.RESULT)
        result = msgspec.json.decode((directory / name / comparison.RESULT).read_bytes(), type=ComparisonResult)
        runs = [msgspec.structs.replace(run, directory="") for run in result.runs]
        result = msgspec.structs.replace(result, runs=runs)
    else:
        data = Path("docs", "benchmarks", f"{name}.json")
        result = msgspec.json.decode((directory / name / benchmark.RESULT).read_bytes(), type=BenchmarkResult)
    file = data.with_suffix(".yaml")
    if RUNS[name]:
        (ROOT / file).write_bytes((directory / f"{name}.yaml").read_bytes())
    result = msgspec.structs.replace(result, run_dir="", repeat=f"ha bench {file if RUNS[name] else name}")
    (ROOT / data).write_bytes(msgspec.json.encode(result) + b"\n")


if __name__ == "__main__":
    main()
