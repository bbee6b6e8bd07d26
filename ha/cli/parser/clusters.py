"""The commands for clusters that keep running."""

from __future__ import annotations

import argparse
import re
from typing import get_args

from ha.cli.parser.options import (
    Commands,
    add_cluster_options,
    add_insecure,
    add_json,
    add_real_options,
    add_set,
    duration,
    one_of,
    positive,
)
from ha.spec.faults import FAULT_KINDS
from ha.spec.steps import STEP_KINDS
from ha.spec.vocabulary import (
    Component,
    Direction,
    FaultName,
)

_NEGATIVE_DURATION = re.compile(r"-\.?\d")
_FAULT_FIELDS = {
    "latency": "the latency that is added",
    "jitter": "a random extra delay of up to this much",
    "offset": "how far the wall clock jumps",
    "bytes_per_s": "the limit of each link",
    "rate": "how many seconds the wall clock advances in one second",
    "share": "of the packets that are lost, or of one processor; 0.1 is a tenth",
    "files": "a pattern for the end of the file's path, such as '*.wal'",
    "run": "its name in the System's commands",
}


def add_up(commands: Commands) -> None:
    parser = commands.add_parser("up", help="start a cluster or a system that keeps running, and print its addresses")
    parser.description = "Start the cluster of a topology and leave it running in the background."
    parser.add_argument("file", help="a topology, system or scenario: a file or a catalogue name (see ha list)")
    parser.add_argument("--name", help="the name of the cluster (default: that of the topology)")
    add_set(parser)
    add_cluster_options(parser, default_timings="the topology's, but upstream if those are fast")
    add_real_options(parser)
    add_insecure(parser)
    add_json(parser)


def add_status(commands: Commands) -> None:
    parser = commands.add_parser("status", help="show the health of running clusters")
    parser.description = "Query the health of every component. Exit code: 0 all healthy, 1 not."
    parser.add_argument("name", nargs="?", help="a cluster (default: all)")
    parser.add_argument("-w", "--watch", action="store_true", help="refresh every second until Ctrl-C")
    add_json(parser)


def add_wait(commands: Commands) -> None:
    parser = commands.add_parser("wait", help="wait until a running cluster is healthy")
    parser.description = (
        "Wait until 'ha status' would report the cluster as healthy. Exit code: 0 healthy, 1 not within the time, "
        "2 bad input, 3 the cluster stopped."
    )
    parser.add_argument("name", nargs="?", help="the cluster (default: the only one)")
    parser.add_argument("--timeout", type=duration, default=60.0, metavar="TIME", help="when to give up (default: 60s)")
    add_json(parser)


def add_top(commands: Commands) -> None:
    parser = commands.add_parser("top", help="watch a running cluster in the terminal")
    parser.description = "Show nodes, leaders, outages and request rates until you press q or Ctrl-C."
    parser.add_argument("name", nargs="?", help="the cluster (default: the only one)")
    parser.add_argument("--once", action="store_true", help="print one table; so does a pipe")


def add_down(commands: Commands) -> None:
    parser = commands.add_parser("down", help="stop a cluster and delete its data")
    parser.description = "Stop a cluster and delete its data."
    parser.add_argument("name", nargs="?", help="a cluster (default: the only one)")
    parser.add_argument("--all", action="store_true", help="every cluster")


def add_chaos(commands: Commands) -> None:
    parser = commands.add_parser(
        "chaos",
        help="inject a fault into a running cluster",
        description="Inject a fault, print the evidence that it took effect, and undo it after --for or at Ctrl-C. "
        "Exit code: 0 each injection and undo has evidence, 2 bad input, 3 evidence is missing.",
        epilog="A target is a node, a role, etcd-leader (in a System: leader) and so on, as in experiments.",
    )
    parser.add_argument("--name", help="the cluster (default: the only one)")
    parser.add_argument(
        "--list", action=_List, nargs=0, const=FAULT_KINDS, help="show all faults, like 'ha list faults'"
    )
    add_fault_arguments(parser, until="Ctrl-C")
    parser.add_argument("--detach", action="store_true", help="return at once; the fault lasts until --undo or --for")
    parser.add_argument(
        "--undo",
        action=_Undo,
        nargs="?",
        const="all",
        type=_fault_number,
        metavar="N",
        help="inject nothing, and undo fault number N (default: all that are in force)",
    )
    parser.add_argument("--json", action="store_true", help="print each event as one line of JSON")


def add_step(commands: Commands) -> None:
    parser = commands.add_parser(
        "step",
        help="carry out a step of a repair on a running cluster",
        description="Carry out one step, wait for its effect, and print the evidence. Ctrl-C interrupts it. "
        "Exit code: 0 done, 1 it failed or timed out, 2 bad input, 3 the cluster stopped.",
        epilog="A target is a node, a role, etcd-leader, lost, survivors, new, learner and so on, as in experiments.",
    )
    parser.add_argument("--name", help="the cluster (default: the only one)")
    parser.add_argument("--list", action=_List, nargs=0, const=STEP_KINDS, help="show all steps, like 'ha list steps'")
    add_step_arguments(parser)
    add_json(parser)


def add_step_arguments(parser: argparse.ArgumentParser) -> None:
    """Add the arguments that describe a step."""
    add = parser.add_argument
    add("step", type=_step, choices=tuple(STEP_KINDS), metavar="STEP", help="see 'ha list steps'")
    add("target", nargs="?", metavar="TARGET", help="the nodes on which it acts (default: that of the step)")
    components = _Suggestions(get_args(Component))
    add("--component", choices=components, metavar="NAME", help="stop, start, restart: only this process of each node")
    add("--take", choices=("one", "minority", "majority", "all"), help="how many of the matching nodes")
    add("--as", choices=("voter", "learner"), help="add-member: how the member joins (default: voter)")
    add("--no-start", dest="start", action="store_const", const=False, help="add-member: only register the member")
    add("--snapshot", metavar="NAME", help="save-snapshot: its name; restore-snapshot: a name or a file")
    add("--bump-revision", type=positive, metavar="N", help="restore-snapshot: add this to the revision")
    add("--bytes", type=positive, metavar="N", help="fill-store: how much to write (default: until the alarm)")
    add("--binary", metavar="FILE", help="change-binary: the executable of etcd, or an installed version")
    add("--run", metavar="COMMAND", help="run: the shell command")
    add("--restores", metavar="FILE", help="run: the snapshot that the command puts back, relative to $SHARED")
    add("--writable", action="append", metavar="PATH", help="run: let it really change this path; can be repeated")
    add("--refused", metavar="TEXT", help="the step must fail, with this text in its error")
    add("--timeout", type=duration, metavar="TIME", help="when to give up (default: the time to recover)")


class _Undo(argparse.Action):
    """Makes FAULT and TARGET optional. With ``nargs="?"``, argparse would reject an option between the two."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, *_: object, **__: object
    ) -> None:
        namespace.undo = values
        for action in parser._actions:  # noqa: SLF001  (argparse has no public list of them)
            action.required = False


class _List(argparse.Action):
    """Prints and exits like ``--help``, so that the other arguments stay required."""

    def __call__(self, parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        width = max(map(len, self.const))
        print("\n".join(f"{name:{width}}  {kind.summary}" for name, kind in self.const.items()))
        parser.exit()


class _Suggestions(tuple[str, ...]):
    """Choices for completion only. Other values pass, because a user's file names its own processes."""

    __slots__ = ()

    def __contains__(self, _: object) -> bool:
        return True


def add_fault_arguments(parser: argparse.ArgumentParser, *, until: str) -> None:
    """Add the arguments that describe a fault. `until`: when it ends by default."""
    parser.add_argument("fault", type=_fault, choices=get_args(FaultName), metavar="FAULT", help="see 'ha list faults'")
    parser.add_argument("target", metavar="TARGET", help="the nodes that it hits")
    parser.add_argument(
        "--component",
        choices=_Suggestions(get_args(Component)),
        metavar="NAME",
        help="hit only this process of each node, such as etcd or kubelet",
    )
    parser.add_argument("--take", choices=("one", "minority", "majority", "all"), help="how many of the matching nodes")
    parser.add_argument("--direction", choices=get_args(Direction), help="partition, packet-loss: which traffic is hit")
    parser.add_argument("--from", dest="source", metavar="TARGET", help="link faults: the nodes at the other end")
    parser.add_argument("--for", metavar="TIME", help=f"how long the fault lasts, or forever (default: until {until})")
    for name, meaning in _FAULT_FIELDS.items():
        faults = ", ".join(fault for fault, fields in FAULT_KINDS.items() if name in fields.required + fields.optional)
        parser.add_argument(f"--{name.replace('_', '-')}", dest=name, metavar=name.upper(), help=f"{faults}: {meaning}")
    # argparse would take the value of "--offset -30s" for an option.
    parser._negative_number_matcher = _NEGATIVE_DURATION  # noqa: SLF001


def _fault_number(text: str) -> str:
    if not re.fullmatch(r"all|[0-9]{1,9}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not the number of a fault, or 'all'")
    return text


def _step(text: str) -> str:
    return one_of("step", text, tuple(STEP_KINDS))


def _fault(text: str) -> str:
    return one_of("fault", text, get_args(FaultName))
