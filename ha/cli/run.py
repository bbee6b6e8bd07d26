"""``ha run``: build a cluster, inject faults under load, and check what happened."""

from __future__ import annotations

import argparse
import sys
from collections import Counter
from collections.abc import Sequence
from pathlib import Path
from secrets import randbelow

import msgspec
from rich.text import Text

from ha.cli import errors
from ha.cli.console import show, show_summary
from ha.cli.errors import CommandError
from ha.cli.json_output import show_json
from ha.cli.notes import digest_note, rate_note, scaling_note
from ha.cli.topology_options import topology_options
from ha.history.result import Verdict
from ha.report.finding import finding
from ha.report.terminal import mark, plain_table
from ha.report.text import VERDICTS
from ha.spec import Scenario
from ha.spec.load import LoadedScenario, check_overridden, load_scenario
from ha.spec.override import override
from ha.spec.rules import advice
from ha.systems import require_runnable


def run(arguments: argparse.Namespace) -> int:
    loaded = load_scenario(arguments.file, arguments.chaos)
    spec = _with_options(loaded, arguments)
    for line in [*scaling_note(spec, loaded), *rate_note(spec, loaded), *advice(spec)]:
        print(f"ha: note: {line}", file=sys.stderr)
    first_seed = spec.seed if spec.seed is not None else randbelow(2**31)
    if arguments.repeat > 1:
        return _run_repeatedly(spec, loaded.files, range(first_seed, first_seed + arguments.repeat), arguments)
    from ha.cli.run_once import run_once  # noqa: PLC0415  (slow to import; bad input is reported first)

    done = run_once(spec, loaded.files, first_seed, arguments, arguments.out)
    if spec == loaded.scenario and arguments.chaos is None:
        for line in digest_note(loaded.given.path, done.result):
            print(f"ha: note: {line}", file=sys.stderr)
    if arguments.json:
        show_json(done.result)
    else:
        show_summary(done, verbose=arguments.verbose)
    return errors.OF_VERDICT[done.result.verdict]


def _with_options(loaded: LoadedScenario, arguments: argparse.Namespace) -> Scenario:
    """The scenario with the options of the command line. Raises SpecError and CommandError."""
    options = {"world": arguments.world, "seed": arguments.seed, "max_rate_per_s": arguments.max_rate}
    spec = override(loaded.scenario, file=str(arguments.file), **options, **topology_options(arguments))
    check_overridden(spec, loaded)
    if arguments.check_determinism and spec.world != "sim":
        raise CommandError("--check-determinism needs --world sim", errors.BAD_INPUT)
    if arguments.watch and (spec.world == "sim" or arguments.repeat > 1):
        raise CommandError("--watch needs --world real, and a single run", errors.BAD_INPUT)
    if spec.world == "sim":
        return spec
    return msgspec.structs.replace(spec, topology=require_runnable(spec.topology, arguments.file))


def _run_repeatedly(spec: Scenario, files: Sequence[Path], seeds: range, arguments: argparse.Namespace) -> int:
    """Run a scenario once per seed. Print a line for each, and the number of each verdict."""
    from ha.cli.run_once import run_once  # noqa: PLC0415  (slow to import; bad input is reported first)

    verdicts: Counter[Verdict] = Counter()
    table = plain_table("", "seed", "finding")
    for number, seed in enumerate(seeds, start=1):
        print(f"ha: run {number} of {len(seeds)}, seed {seed}", file=sys.stderr)
        try:
            done = run_once(spec, files, seed, arguments, arguments.out / str(seed) if arguments.out else None)
        except CommandError as error:
            if error.code != errors.INCONCLUSIVE:
                raise
            verdicts["inconclusive"] += 1
            table.add_row(mark("?"), str(seed), Text(str(error)))
            continue
        verdicts[done.result.verdict] += 1
        table.add_row(mark(VERDICTS[done.result.verdict][0]), str(seed), Text(finding(done)))
        if arguments.json:
            show_json(done.result)
        elif arguments.verbose:
            show_summary(done, verbose=True)
    if not arguments.json:
        show(table)
        print("\n" + ", ".join(f"{n} {VERDICTS[verdict][1].lower()}" for verdict, n in verdicts.most_common()))
    worst: Verdict = "fail" if verdicts["fail"] else "inconclusive" if verdicts["inconclusive"] else "pass"
    return errors.OF_VERDICT[worst]
