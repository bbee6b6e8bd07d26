"""Run the oracle on many seeds. The exit code is 1 if it finds a false statement."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from ha.report.finding import finding
from tests.oracle.cases import draw
from tests.oracle.reverts import REVERTS, reverted
from tests.oracle.statements import false_statements
from tests.oracle.truth import Truth


def examine(seed, revert):
    with reverted(revert):
        truth = Truth(draw(seed), seed)
        return truth.run.result.verdict, finding(truth.run), false_statements(truth)


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.oracle", description=__doc__)
    parser.add_argument("--cases", type=int, default=500)
    parser.add_argument("--first", type=int, default=0, help="the first seed")
    parser.add_argument("--jobs", type=int, help="default: one per core")
    parser.add_argument("--revert", choices=REVERTS, help="undo a fix first")
    arguments = parser.parse_args()
    seeds = range(arguments.first, arguments.first + arguments.cases)
    counts = Counter({"with a false statement": 0})
    with ProcessPoolExecutor(arguments.jobs) as pool:
        examined = pool.map(partial(examine, revert=arguments.revert), seeds)
        for seed, (verdict, headline, statements) in zip(seeds, examined, strict=True):
            counts.update([verdict, *(["with a false statement"] if statements else [])])
            lines = [f"{seed} {verdict}: {headline}", *(f"  FALSE: {statement}" for statement in statements)]
            sys.stdout.write("\n".join(lines) + "\n")
    sys.stdout.write(f"{len(seeds)} cases: {', '.join(f'{n} {what}' for what, n in sorted(counts.items()))}\n")
    return 1 if counts["with a false statement"] else 0


if __name__ == "__main__":
    sys.exit(main())
