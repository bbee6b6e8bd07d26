"""``ha fuzz`` of a System: random schedules in the real world, one run at a time."""

from __future__ import annotations

import argparse
import sys
import textwrap
from collections.abc import Collection, Iterator
from functools import partial
from pathlib import Path
from time import monotonic  # noqa: TID251  (the budget is real time)

import msgspec

from ha.chaos.injector import describe
from ha.cli.json_output import show_json
from ha.cli.run_once import run_once
from ha.cli.run_options import RunOptions
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.messages import show_notes
from ha.control.repeat import command
from ha.control.run_directory import create_run_directory, repro_file
from ha.fuzz.search import Limits
from ha.fuzz.system_search import Outcome, SystemFailure, SystemSearch
from ha.history.result import Result
from ha.report.directory import REPORT
from ha.report.text import plural
from ha.spec import Scenario
from ha.spec.document import Document
from ha.spec.load import load_scenario
from ha.spec.problems import Problem, SpecError
from ha.spec.rules import advice
from ha.spec.write import dump
from ha.systems import require_runnable
from ha.world.real import seccomp
from ha.world.real.folders import remove_tree

BUDGET_S = 300.0
_NOTED_MAX = 5
"""How many runs that passed with a note keep their directory."""
_SIMULATION_OPTIONS = ("jobs", "cluster", "mutant", "engine", "behaviour", "repairs")


class _Runs:
    """Runs scenarios as ``ha run`` does, each in a numbered directory, and writes the files that repeat failures."""

    def __init__(self, directory: Path, out: Path | None) -> None:
        self._directory, self._out = directory, out
        self._count = 0
        self.repros: dict[int, Path] = {}
        """By seed."""
        self.inconclusive: Outcome | None = None
        """The last such run."""
        self.noted: list[Outcome] = []
        """The runs that passed with a note, such as an unplanned exit."""

    def run(self, scenario: Scenario, purpose: str) -> Outcome:
        """Raises CommandError if a program does not start, and after Ctrl-C."""
        assert scenario.seed is not None
        self._count += 1
        print(f"ha: run {self._count} ({purpose}, seed {scenario.seed}): {_schedule(scenario)}", file=sys.stderr)
        directory = self._directory / str(self._count)
        file = directory / "inputs" / "scenario.yaml"  # the report repeats this run, not the final schedule
        draft = self._directory / file.name
        draft.write_text(dump(scenario), encoding="utf-8")
        try:
            done = run_once(scenario, [draft], scenario.seed, RunOptions(file=str(file)), directory)
            outcome = _outcome_of(done.result, directory, {note for one in self.noted for note in one.notes})
        except CommandError as error:
            if error.code != errors.INCONCLUSIVE:
                raise
            outcome = Outcome(verdict="inconclusive", reason=str(error), directory=str(directory))
        finally:
            draft.unlink()
        print(f"ha: {outcome.verdict}" + ("" if outcome.verdict == "pass" else f": {outcome.reason}"), file=sys.stderr)
        show_notes(*outcome.notes)
        if outcome.verdict == "pass" and outcome.notes:
            self.noted.append(outcome)
            if self.noted[_NOTED_MAX:]:
                remove_tree(directory)
        elif outcome.verdict == "pass":
            remove_tree(directory)
        elif outcome.verdict == "inconclusive":
            if self.inconclusive is not None:
                remove_tree(Path(self.inconclusive.directory))
            self.inconclusive = outcome
        return outcome

    def save(self, failure: SystemFailure) -> None:
        new = repro_file(self._out, failure.seed, is_first=not self.repros)
        path = self.repros.setdefault(failure.seed, new.absolute())
        found = f"Found by ha fuzz, seed {failure.seed}: {failure.outcome.reason}"
        comment = [*textwrap.wrap(found, 110), _rate(failure), f"Repeat: {command(['run', str(path)])}"]
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(dump(failure.scenario, comment="\n".join(comment)), encoding="utf-8")


def _outcome_of(result: Result, directory: Path, usual: Collection[str] = ()) -> Outcome:
    """Return what a run means for the search. Some faults may miss, but if all do, the schedule was not tested.

    `usual`: notes of earlier runs, which are not repeated.
    """
    verdict, reason = result.verdict, result.reason
    if verdict == "pass" and result.faults and not any(fault.attested for fault in result.faults):
        verdict, reason = "inconclusive", "No fault is attested."
    notes = [note for note in result.notes if note not in usual]
    return Outcome(verdict=verdict, kinds=result.convicted_by, reason=reason, directory=str(directory), notes=notes)


def fuzz_system(arguments: argparse.Namespace, limits: Limits, _document: Document | None = None) -> int:
    _refuse_options(arguments)
    base = load_scenario(arguments.topology).scenario
    require_runnable(base.topology, arguments.topology)
    if (refusal := seccomp.probe()) is not None:
        show_notes(f"slow-disk has no effect on this machine: {refusal}")
    show_notes(*advice(base))
    budget_s = BUDGET_S if arguments.budget is None and arguments.seeds is None else arguments.budget
    limits = msgspec.structs.replace(limits, budget_s=budget_s, shrink_s=budget_s or float("inf"))
    directory = create_run_directory(None, f"fuzz-{base.topology.name}-{limits.first_seed}")
    runs = _Runs(directory, arguments.out)
    search = SystemSearch(base, limits, runs.run, runs.save, monotonic)
    is_interrupted = False
    try:
        search.search()
    except (KeyboardInterrupt, CommandError) as error:
        is_interrupted = not isinstance(error, CommandError) or error.code == errors.INTERRUPTED
        if not is_interrupted and not search.failures:
            raise
        print(f"ha: {str(error) or 'interrupted'}", file=sys.stderr)
    if not any(directory.iterdir()):
        directory.rmdir()
    if arguments.json:
        show_json({**_found(search, runs), "interrupted": is_interrupted})
    else:
        print(*_summary(search, runs), sep="\n")
    if is_interrupted:
        return errors.INTERRUPTED
    if search.failures:
        return errors.FAILED
    return errors.OK if search.verdicts["pass"] > search.verdicts["inconclusive"] else errors.INCONCLUSIVE


def _refuse_options(arguments: argparse.Namespace) -> None:
    problem = partial(
        Problem, file=arguments.topology, allowed="--budget, --seeds, --seed, --keep-going, --out, --json"
    )
    reason = "but a System is searched in the real world, one run at a time"
    given = {name: value for name in _SIMULATION_OPTIONS if (value := getattr(arguments, name)) not in (None, 1)}
    if given:
        raise SpecError(problem(field=f"--{name}", message=f"found {one}, {reason}") for name, one in given.items())


def _schedule(scenario: Scenario) -> str:
    faults = [
        f"{fault.fault} {describe(fault)} at {fault.at_s:g}s" + (f" for {fault.for_s:g}s" if fault.for_s else "")
        for fault in scenario.experiment.faults
    ]
    return "; ".join(faults) or "no fault"


def _rate(failure: SystemFailure) -> str:
    if not failure.repeats:
        return "How often it fails was not measured."
    unclear = sum(one.verdict == "inconclusive" for one in failure.repeats)
    rate = f"It failed again in {failure.failed} of {plural(len(failure.repeats), 'run')}"
    return f"{rate} ({unclear} inconclusive)." if unclear else f"{rate}."


def _summary(search: SystemSearch, runs: _Runs) -> Iterator[str]:
    verdicts = search.verdicts
    yield (
        f"{search.base.topology.name}: {plural(verdicts.total(), 'schedule')} from seed {search.limits.first_seed}: "
        f"{verdicts['pass']} passed, {verdicts['fail']} failed, {verdicts['inconclusive']} inconclusive."
    )
    if not search.failures and runs.inconclusive is not None:
        yield f"The last inconclusive run is in {runs.inconclusive.directory}: {runs.inconclusive.reason}"
    for i, outcome in enumerate(runs.noted):
        where = f" (in {outcome.directory})" if i < _NOTED_MAX else ""
        yield f"A run passed with a note{where}: {' '.join(outcome.notes)}"
    for failure in search.failures:
        yield f"\nSeed {failure.seed} fails ({failure.kind}): {failure.outcome.reason}"
        yield f"  faults: {_schedule(failure.scenario)}"
        if failure.seed in runs.repros:
            drawn, left = plural(failure.drawn_faults, "fault"), len(failure.scenario.experiment.faults)
            yield f"  shrunk: from {drawn} to {left}, in {plural(failure.tried, 'run')}"
            yield f"  rate:   {_rate(failure)}"
            yield f"  repeat: {command(['run', str(runs.repros[failure.seed])])}"
        yield f"  report: {Path(failure.outcome.directory) / REPORT}"


def _found(search: SystemSearch, runs: _Runs) -> dict[str, object]:
    """Return the output of ``--json``."""
    failures = [
        {
            "seed": failure.seed,
            "verdict": "fail",
            "kinds": failure.outcome.kinds,
            "reason": failure.outcome.reason,
            "faults": len(failure.scenario.experiment.faults),
            "tried": failure.tried,
            "runs": len(failure.repeats),
            "failed": failure.failed,
            "repro": str(runs.repros[failure.seed]) if failure.seed in runs.repros else None,
            "report": str(Path(failure.outcome.directory) / REPORT),
        }
        for failure in search.failures
    ]
    return {
        "topology": search.base.topology.name,
        "first_seed": search.limits.first_seed,
        "seeds": search.verdicts.total(),
        "passed": search.verdicts["pass"],
        "inconclusive": search.verdicts["inconclusive"],
        "failures": failures,
        "notes": [note for outcome in runs.noted for note in outcome.notes],
    }
