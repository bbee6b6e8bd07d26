"""``ha compare``: what each failure costs on several topologies. ``ha bench`` runs the same from a file."""

from __future__ import annotations

import argparse
import re
import sys
from multiprocessing import cpu_count
from pathlib import Path

import msgspec

from ha.cli.console import progress_console, show
from ha.cli.json_output import show_json
from ha.cli.notes import comparison_notes
from ha.cli.topology_options import topology_options, topology_words
from ha.compare.measure import CannotMeasureError
from ha.compare.programs import with_programs
from ha.compare.report import comparison
from ha.compare.systems import plan_of
from ha.control import errors
from ha.control.errors import CommandError
from ha.control.repeat import command
from ha.control.run_directory import copy_inputs, create_run_directory, warn_if_large
from ha.report.progress import BenchmarkProgress
from ha.spec.catalogue import resolve
from ha.spec.comparison import Comparison
from ha.spec.load import load_topology
from ha.spec.problems import NOTES, Problems
from ha.spec.vocabulary import WorldName
from ha.system import StartFailedError

_REAL_ROUNDS = 3
"""Of the real control plane. All are full, because short rounds miss the degradation that it shows."""


def compare(arguments: argparse.Namespace) -> int:
    spec = _with_options(arguments)
    if not arguments.cluster:  # workers find their own programs
        spec = with_programs(spec)
    target = create_run_directory(arguments.out, f"compare-{'-'.join(shape.name for shape in spec.shapes)}"[:63])
    copy_inputs(target, [resolve(name) for name in (*plan_of(spec.shapes[0]).inputs, *arguments.topologies)])
    words = topology_words(arguments, "quick", "rounds", "world")
    return run_comparison(spec, arguments, target, command(["compare", *arguments.topologies, *words]))


def _with_options(arguments: argparse.Namespace) -> Comparison:
    """The comparison that the command line asks for. Raises SpecError."""
    world: WorldName = arguments.world or "real"
    shapes = {name: load_topology(name, world=world, **topology_options(arguments)) for name in arguments.topologies}
    first = shapes[arguments.topologies[0]]
    plan = plan_of(first)
    alike = [name for name, shape in shapes.items() if shape.system_name == first.system_name]  # `check` rejects others
    spec = plan.default(alike)
    is_real = any(shape.control_plane.engine == "kubernetes" for shape in shapes.values())
    changed = msgspec.structs.replace(
        spec,
        topology_names=arguments.topologies,
        topologies=shapes,
        world=world,
        rounds=arguments.rounds or (1 if arguments.quick else _REAL_ROUNDS if is_real else spec.rounds),
        failures=spec.failures[: plan.quick_failures] if arguments.quick else spec.failures,
    )
    problems = Problems("")

    def report(field: str, message: str, *, allowed: str = "", near: str = "") -> None:
        """Report a problem under the name of the command-line argument, not the benchmark field."""
        problems.report(re.sub(r"^of\[\d+\]", "TOPOLOGY", field), message, allowed=allowed, near=near)

    changed.check({}, report)
    problems.raise_any()
    return changed


def run_comparison(spec: Comparison, arguments: argparse.Namespace, target: Path, repeat: str) -> int:
    """Run a comparison, write its files into `target`, and print its tables. Returns the exit code."""
    # These take a third of a second to import, so bad input is reported first.
    from ha.compare.comparison import compare as measure  # noqa: PLC0415
    from ha.compare.remote import NoWorkersError  # noqa: PLC0415
    from ha.compare.report import page as comparison_page  # noqa: PLC0415
    from ha.fuzz.dask import ClusterError  # noqa: PLC0415
    from ha.report import directory  # noqa: PLC0415

    plan_of(spec.shapes[0]).prepare(spec, target)
    try:
        result = measure(
            spec,
            jobs=arguments.jobs or cpu_count(),
            listener=BenchmarkProgress(progress_console()),
            directory=target,
            repeat=repeat,
            keep=directory.write,
            cluster=arguments.cluster or "",
        )
    except ClusterError as error:
        raise CommandError(str(error), errors.BAD_INPUT) from error
    except NoWorkersError as error:
        raise CommandError(f"{error}; repeat the command to continue from here", errors.INCONCLUSIVE) from error
    except (CannotMeasureError, StartFailedError) as error:
        code = errors.BAD_INPUT if isinstance(error, StartFailedError) else errors.INCONCLUSIVE
        raise CommandError(f"{error}\n    logs: {target}", code) from error
    comparison_page.write(result, target)
    if arguments.json:
        show_json(result)
    else:
        show(comparison.render(result))
        print(*comparison.closing(result), sep="\n")
    for note in dict.fromkeys(comparison_notes(spec.shapes, is_local=not arguments.cluster)):
        NOTES.warning("%s", note)
    warn_if_large(target)
    if result.interrupted:
        print("ha: interrupted; repeat the command to continue from here", file=sys.stderr)
        return errors.INTERRUPTED
    return errors.FAILED if any(run.verdict == "fail" for run in result.runs) else errors.OK
