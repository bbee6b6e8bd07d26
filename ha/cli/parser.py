"""Every command and option of ``ha``.

This module imports only what the choices need, so that ``--help`` and completion are quick.
"""

from __future__ import annotations

import argparse
import re
from pathlib import Path
from typing import get_args

import msgspec

import ha
from ha.spec.durations import EXAMPLES, parse_duration
from ha.spec.engines import PROGRAMS
from ha.spec.faults import FAULT_KINDS
from ha.spec.problems import nearest
from ha.spec.vocabulary import (
    Behaviour,
    Component,
    ControlPlaneEngine,
    Direction,
    Engine,
    FaultName,
    LoadBalancerEngine,
    MutantName,
    NetworkName,
    Seed,
    TimingsPreset,
    WorldName,
)

CHECK_BUDGET = 2_000_000

_EXAMPLES = """\
examples:
  ha run stacked-3                               kill the etcd leader's node
  ha run external-3 --chaos kill-control-plane   another topology and failure
  ha compare stacked-3 external-3                what each failure costs
  ha up stacked-3; ha status; ha down            a cluster for kubectl
  ha chaos pause etcd-leader --for 5s            inject a fault into it
  ha fuzz stacked-3 --budget 60s                 search for bugs
  ha check history.jsonl                         check a recorded history
"""
_NEGATIVE_DURATION = re.compile(r"-\.?\d")
_FAULT_FIELDS = {
    "latency": "the latency that is added",
    "jitter": "a random extra delay of up to this much",
    "offset": "how far the wall clock jumps",
    "bytes_per_s": "the limit of each link",
    "rate": "how many seconds the wall clock advances in one second",
    "share": "of the packets that are lost, or of one processor; 0.1 is a tenth",
}


def parser() -> argparse.ArgumentParser:
    """The parser. Its result has the name of the command in `command`."""
    root = argparse.ArgumentParser(
        prog="ha",
        description=ha.__doc__,
        epilog=_EXAMPLES,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    root.add_argument("--version", action="version", version=f"ha {ha.__version__}")
    commands = root.add_subparsers(title="commands", required=True, metavar="COMMAND", dest="command")
    for add in _COMMANDS:
        add(commands)
    doctor = commands.add_parser("doctor", help="check whether this machine can run clusters")
    doctor.description = "Check the machine, its load and the optional programs. Exit code: 0 clusters can run, 1 not."
    _json(doctor)
    completion = commands.add_parser("completion", help="print the completion script of a shell")
    completion.description = "Print a completion script. For bash: source <(ha completion bash)"
    completion.add_argument("shell", choices=("bash", "zsh", "fish"), help="the shell")
    return root


_Commands = argparse._SubParsersAction  # noqa: SLF001  (argparse has no public name for it)


def _run(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "run",
        help="start a cluster, inject faults, and check what happened",
        description="Build the cluster of a topology, start clients, inject the faults of an experiment, check the "
        "recorded history, and write a report. Exit code: 0 passed, 1 failed, 2 bad input, 3 inconclusive.",
    )
    parser.add_argument("file", help="a topology, experiment or scenario: a file or a catalogue name (see ha list)")
    parser.add_argument(
        "--chaos",
        metavar="FILE",
        help="the experiment (default: the scenario's; for a topology, kill-etcd-leader, or cold-restart with fewer "
        "than three etcd members; for etcd alone, store-kill-leader or store-cold-restart)",
    )
    parser.add_argument(
        "--world",
        choices=get_args(WorldName),
        help="real: OS processes; sim: the same components in virtual time (default: the scenario's, or real)",
    )
    parser.add_argument("--seed", type=_seed, help="the source of every random choice (default: a new one)")
    parser.add_argument("--repeat", type=_positive, default=1, metavar="N", help="run N times with successive seeds")
    parser.add_argument(
        "--max-rate",
        type=_positive,
        metavar="N",
        help="lower the rates of all workloads to N requests per second together (default: 40 with --real)",
    )
    parser.add_argument("--watch", action="store_true", help="show the run in the browser; it starts with the page")
    _cluster_options(parser)
    _real_options(parser)
    _insecure(parser)
    parser.add_argument("--out", type=Path, metavar="DIR", help="the run directory (default: a new one in runs/)")
    parser.add_argument(
        "--check-determinism",
        action="store_true",
        help="simulate twice, the second time in another process, and compare; exit code 3 if they differ",
    )
    parser.add_argument("-v", "--verbose", action="store_true", help="list every check, latency and fault")
    _json(parser)


def _compare(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "compare",
        help="compare the outages of several topologies",
        description="Inject the same failures into each topology, and compare how long clients have to wait. Runs "
        "the benchmark stacked-or-external with these topologies. Writes report.html, comparison.json and "
        "comparison.csv. Exit code: 0 finished, 1 a run violated an invariant, 2 bad input, 3 no result.",
    )
    parser.add_argument("topologies", nargs="+", metavar="TOPOLOGY", help="a file or a catalogue name (see ha list)")
    parser.add_argument(
        "--rounds", type=_positive, metavar="N", help="how often to inject each failure (default: 11; 3 with --real)"
    )
    parser.add_argument("--quick", action="store_true", help="one round of the four most important failures")
    parser.add_argument("--world", choices=get_args(WorldName), help="sim: in virtual time (default: real)")
    _cluster_options(parser)
    _real_options(parser)
    parser.add_argument("--jobs", type=_positive, metavar="N", help="processes for simulations (default: one per core)")
    parser.add_argument("--out", type=Path, metavar="DIR", help="the run directory (default: a new one in runs/)")
    _json(parser)


def _list(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("list", help="list topologies, experiments, benchmarks and faults")
    parser.description = "List the files of the catalogue, which every command takes by name, and the faults."
    kinds = ("topologies", "experiments", "benchmarks", "faults")
    parser.add_argument("kind", nargs="?", choices=kinds, help="one kind (default: all)")
    _json(parser)


def _report(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "report",
        help="show a finished run again",
        description="Read a run directory, write its reports again, and print the summary. Exit code: that of the run.",
    )
    parser.add_argument("directory", type=Path, nargs="?", metavar="DIR", help="default: the newest run in runs/")
    parser.add_argument("-v", "--verbose", action="store_true", help="list every check, latency and fault")
    _json(parser)


def _up(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("up", help="start a cluster that keeps running, and write its kubeconfig")
    parser.description = "Start the cluster of a topology and leave it running in the background."
    parser.add_argument("file", help="a topology or scenario: a file or a catalogue name (see ha list)")
    parser.add_argument("--name", help="the name of the cluster (default: that of the topology)")
    _cluster_options(parser, default_timings="the topology's, but upstream if those are fast")
    _real_options(parser)
    _insecure(parser)
    _json(parser)


def _status(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("status", help="show the health of running clusters")
    parser.description = "Query the health of every component. Exit code: 0 all healthy, 1 not."
    parser.add_argument("name", nargs="?", help="a cluster (default: all)")
    parser.add_argument("-w", "--watch", action="store_true", help="refresh every second until Ctrl-C")
    _json(parser)


def _top(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("top", help="watch a running cluster in the terminal")
    parser.description = "Show nodes, leaders, outages and request rates until you press q or Ctrl-C."
    parser.add_argument("name", nargs="?", help="the cluster (default: the only one)")
    parser.add_argument("--once", action="store_true", help="print one table; so does a pipe")


def _down(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("down", help="stop a cluster and delete its data")
    parser.description = "Stop a cluster and delete its data."
    parser.add_argument("name", nargs="?", help="a cluster (default: the only one)")
    parser.add_argument("--all", action="store_true", help="every cluster")


def _chaos(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "chaos",
        help="inject a fault into a running cluster",
        description="Inject a fault, print the evidence that it took effect, and undo it after --for or at Ctrl-C. "
        "Exit code: 0 it took effect and was undone, 3 without evidence.",
        epilog="A target is a node, a role, etcd-leader and so on, as in experiments.",
    )
    parser.add_argument("--name", help="the cluster (default: the only one)")
    parser.add_argument("--list", action=_ListFaults, nargs=0, help="show all faults, like 'ha list faults'")
    add_fault_arguments(parser, until="Ctrl-C")


class _ListFaults(argparse.Action):
    """Prints and exits like ``--help``, so that FAULT and TARGET stay required."""

    def __call__(self, parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        width = max(map(len, FAULT_KINDS))
        print("\n".join(f"{name:{width}}  {kind.summary}" for name, kind in FAULT_KINDS.items()))
        parser.exit()


def add_fault_arguments(parser: argparse.ArgumentParser, *, until: str) -> None:
    """Add the arguments that describe a fault. `until`: when it ends by default."""
    parser.add_argument("fault", type=_fault, choices=get_args(FaultName), metavar="FAULT", help="see 'ha list faults'")
    parser.add_argument("target", metavar="TARGET", help="the nodes that it hits")
    parser.add_argument("--component", choices=get_args(Component), help="hit only this process of each node")
    parser.add_argument("--take", choices=("one", "minority", "majority", "all"), help="how many of the matching nodes")
    parser.add_argument("--direction", choices=get_args(Direction), help="partition, packet-loss: which traffic is hit")
    parser.add_argument("--from", dest="source", metavar="TARGET", help="link faults: the nodes at the other end")
    parser.add_argument("--for", metavar="TIME", help=f"how long the fault lasts (default: until {until})")
    for name, meaning in _FAULT_FIELDS.items():
        faults = ", ".join(fault for fault, fields in FAULT_KINDS.items() if name in fields.required + fields.optional)
        parser.add_argument(f"--{name.replace('_', '-')}", dest=name, metavar=name.upper(), help=f"{faults}: {meaning}")
    # argparse would take the value of "--offset -30s" for an option.
    parser._negative_number_matcher = _NEGATIVE_DURATION  # noqa: SLF001


def _fuzz(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "fuzz",
        help="search for faults that break the cluster",
        description="Simulate random clusters, clients and faults. Each seed grows a tree of short cases. "
        "The first failure ends the search: it is shrunk and written to a file that repeats it (ha run FILE). Exit "
        "code: 0 nothing found, 1 a failure, 2 bad input, 3 inconclusive.",
    )
    parser.add_argument("topology", help="the largest cluster to simulate: a file or a catalogue name")
    parser.add_argument("--budget", type=_duration, metavar="60s", help="time to search (default: 60s without --seeds)")
    parser.add_argument("--seeds", type=_positive, metavar="N", help="number of seeds (default: no limit)")
    parser.add_argument("--seed", type=_seed, metavar="FIRST", help="the first seed (default: a new one)")
    parser.add_argument("--keep-going", action="store_true", help="continue after a failure")
    workers = parser.add_mutually_exclusive_group()
    workers.add_argument("--jobs", type=_positive, metavar="N", help="processes (default: one per core)")
    workers.add_argument("--cluster", metavar="ADDRESS", help="distribute the seeds with this Dask scheduler")
    parser.add_argument("--mutant", type=_mutant, metavar="NAME", help="plant a known bug, to test the checkers")
    parser.add_argument(
        "--engine", choices=get_args(Engine), help="what implements the store (default: the topology's)"
    )
    parser.add_argument(
        "--behaviour",
        choices=get_args(Behaviour),
        help="search only this one (default: the one that the topology sets; else both, or hardened with --mutant)",
    )
    parser.add_argument(
        "--out", type=Path, metavar="FILE", help="where to write the failure (default: repro-SEED.yaml)"
    )
    _json(parser)


def _replay(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "replay",
        help="simulate a scenario up to a given time, and inspect the cluster",
        description="Simulate a scenario up to a given time. Show the state of every component and the logs of the "
        "etcd members side by side. Then read commands: step, logs, raft, kubectl, what-if, continue, quit. "
        "They do not change the run. Exit code after continue: 0 passed, 1 failed, 2 bad input, 3 inconclusive.",
    )
    parser.add_argument("file", help="a scenario, such as one that ha fuzz wrote, a topology or an experiment")
    parser.add_argument("--until", type=_duration, required=True, metavar="9.3s", help="virtual time at which to stop")
    parser.add_argument("--chaos", metavar="FILE", help="the experiment (default: as with ha run)")
    parser.add_argument("--seed", type=_seed, help="the seed of the run (default: the scenario's, or a new one)")


def _check(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "check",
        help="check a recorded history for linearizability",
        description="Check histories recorded by ha, Jepsen, Knossos, Maelstrom, Porcupine, etcd's robustness tests or "
        "your own program. Exit code: 0 all are linearizable, 1 one is not, 2 bad input, 3 one is undecided.",
    )
    parser.add_argument("files", nargs="+", type=Path, metavar="FILE", help="a history")
    parser.add_argument(
        "--format",
        metavar="NAME",
        help="ha, jepsen, jepsen-independent, jepsen-single, kv or etcd (default: detected from the content)",
    )
    parser.add_argument("--initial", metavar="VALUE", help="the first value of every key (default: keys are absent)")
    parser.add_argument(
        "--revisions",
        choices=("shared", "per-key", "ignore"),
        default="shared",
        help="one counter for all keys, one for each key, or check values only (default: shared)",
    )
    parser.add_argument(
        "--deletes",
        choices=("existing", "any"),
        default="existing",
        help="the keys for which a delete succeeds (default: existing)",
    )
    parser.add_argument(
        "--budget",
        type=_positive,
        default=CHECK_BUDGET,
        metavar="N",
        help=f"configurations to search before giving up (default: {CHECK_BUDGET:,})",
    )
    parser.add_argument(
        "--svg",
        "--out",
        type=Path,
        metavar="PATH",
        help="where to draw counterexamples: a file, or a directory for several histories "
        "(default: counterexample-NAME.svg for one history, none for several)",
    )
    _json(parser)


def _bench(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "bench",
        help="measure against a reference",
        description="Measure in rounds, alternating with the reference, and write a report. Exit code: 0 no target "
        "is missed, 1 one is missed, 2 bad input, 3 it could not be measured.",
    )
    parser.add_argument("file", help="a benchmark: a file or a catalogue name (see ha list benchmarks)")
    _cluster_options(parser)
    _real_options(parser)
    parser.add_argument("--jobs", type=_positive, metavar="N", help="processes, where a measure uses several")
    parser.add_argument("--out", type=Path, metavar="DIR", help="the run directory (default: a new one in runs/)")
    _json(parser)


def _validate(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("validate", help="check files without running them")
    parser.description = "Report every problem of the files and of what they refer to. Exit code: 0 all valid, 2 not."
    parser.add_argument("files", nargs="+", metavar="FILE", help="a file or a catalogue name")
    _json(parser)


def _schema(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser("schema", help="print the JSON Schema of the files, for editors")
    parser.description = "Print the JSON Schema (2020-12). Rules between fields are checked by 'ha validate' only."
    kinds = ("Topology", "Experiment", "Scenario", "Benchmark")
    parser.add_argument("kind", nargs="?", choices=kinds, help="one kind of file (default: all)")


def _install(commands: _Commands[argparse.ArgumentParser]) -> None:
    parser = commands.add_parser(
        "install",
        help="download the real Kubernetes, etcd, HAProxy, kubectl or helm",
        description="Download programs into your cache, without root. kubernetes includes kubectl, and adds etcd and "
        "HAProxy if this machine has none. Exit code: 0 installed, 2 bad input, 3 the installation failed.",
    )
    parser.add_argument(
        "programs",
        nargs="+",
        type=_program,
        metavar="NAME[=VERSION]",
        help=f"{', '.join(PROGRAMS)}; a version is 1.34 or 1.34.3 (default: one that is installed, or the newest)",
    )
    parser.add_argument(
        "--channel", metavar="URL", help="a mirror of conda-forge (default: $HA_CONDA_CHANNEL, or conda-forge itself)"
    )
    _json(parser)


_COMMANDS = (
    _run,
    _compare,
    _list,
    _report,
    _up,
    _status,
    _top,
    _down,
    _chaos,
    _fuzz,
    _replay,
    _check,
    _bench,
    _validate,
    _schema,
    _install,
)
"""They add their parsers in the order of the help."""


def _cluster_options(parser: argparse.ArgumentParser, *, default_timings: str = "the topology's") -> None:
    parser.add_argument(
        "--engine",
        choices=get_args(Engine),
        help="what implements the store; etcd: the real one (default: the topology's)",
    )
    parser.add_argument(
        "--load-balancer",
        choices=get_args(LoadBalancerEngine),
        help="haproxy: the real one (default: the topology's)",
    )
    parser.add_argument(
        "--timings",
        choices=get_args(TimingsPreset),
        help=f"upstream: the defaults of Kubernetes and etcd; fast: a tenth of them (default: {default_timings})",
    )


def _real_options(parser: argparse.ArgumentParser) -> None:
    parser.add_argument(
        "--real",
        action="store_true",
        help="the real Kubernetes, etcd and HAProxy, on namespaces, with upstream timings (see ha install)",
    )
    parser.add_argument(
        "--control-plane",
        choices=get_args(ControlPlaneEngine),
        help="kubernetes: the real API server, scheduler and controller-manager (default: the topology's)",
    )
    parser.add_argument(
        "--network",
        choices=get_args(NetworkName),
        help="namespaces: each node gets its own network stack, without root (default: the topology's, or loopback)",
    )
    parser.add_argument(
        "--behaviour",
        choices=get_args(Behaviour),
        help="hardened: react to failures sooner than Kubernetes and etcd do (default: the topology's, or upstream)",
    )


def _insecure(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--insecure", action="store_true", help="no TLS, and clients need no credentials")


def _json(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--json", action="store_true", help="print JSON on stdout")


def _seed(text: str) -> int:
    try:
        return msgspec.convert(text, Seed, strict=False)
    except msgspec.ValidationError:
        raise argparse.ArgumentTypeError(f"{text!r} is not an integer from 0 to {2**53}") from None


def _mutant(text: str) -> str:
    return _one_of("mutant", text, get_args(MutantName))


def _fault(text: str) -> str:
    return _one_of("fault", text, get_args(FaultName))


def _program(text: str) -> tuple[str, str | None]:
    name, equals, version = text.partition("=")
    _one_of("program", name, tuple(PROGRAMS))
    if equals and not re.fullmatch(r"v?[0-9]+(\.[0-9]+)*", version):
        raise argparse.ArgumentTypeError(f"{version!r} is not a version such as 1.34 or 1.34.3")
    return name, version or None


def _one_of(what: str, text: str, known: tuple[str, ...]) -> str:
    if text not in known:
        near = nearest(text, known)
        help_ = f"did you mean {near!r}?" if near else f"known: {', '.join(known)}"
        raise argparse.ArgumentTypeError(f"unknown {what} {text!r}; {help_}")
    return text


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def _duration(text: str) -> float:
    try:
        value_s = parse_duration(text)
    except ValueError as error:
        raise argparse.ArgumentTypeError(f"{text!r} is not a duration such as {EXAMPLES}") from error
    if value_s <= 0:
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive duration")
    return value_s
