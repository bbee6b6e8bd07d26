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
    duration,
    one_of,
)
from ha.spec.faults import FAULT_KINDS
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
}


def add_up(commands: Commands) -> None:
    parser = commands.add_parser("up", help="start a cluster or a system that keeps running, and print its addresses")
    parser.description = "Start the cluster of a topology and leave it running in the background."
    parser.add_argument("file", help="a topology, system or scenario: a file or a catalogue name (see ha list)")
    parser.add_argument("--name", help="the name of the cluster (default: that of the topology)")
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
    parser.add_argument("--list", action=_ListFaults, nargs=0, help="show all faults, like 'ha list faults'")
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


class _Undo(argparse.Action):
    """Makes FAULT and TARGET optional. With ``nargs="?"``, argparse would reject an option between the two."""

    def __call__(
        self, parser: argparse.ArgumentParser, namespace: argparse.Namespace, values: object, *_: object, **__: object
    ) -> None:
        namespace.undo = values
        for action in parser._actions:  # noqa: SLF001  (argparse has no public list of them)
            action.required = False


class _ListFaults(argparse.Action):
    """Prints and exits like ``--help``, so that FAULT and TARGET stay required."""

    def __call__(self, parser: argparse.ArgumentParser, *_: object, **__: object) -> None:
        width = max(map(len, FAULT_KINDS))
        print("\n".join(f"{name:{width}}  {kind.summary}" for name, kind in FAULT_KINDS.items()))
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
    parser.add_argument("--for", metavar="TIME", help=f"how long the fault lasts (default: until {until})")
    for name, meaning in _FAULT_FIELDS.items():
        faults = ", ".join(fault for fault, fields in FAULT_KINDS.items() if name in fields.required + fields.optional)
        parser.add_argument(f"--{name.replace('_', '-')}", dest=name, metavar=name.upper(), help=f"{faults}: {meaning}")
    # argparse would take the value of "--offset -30s" for an option.
    parser._negative_number_matcher = _NEGATIVE_DURATION  # noqa: SLF001


def _fault_number(text: str) -> str:
    if not re.fullmatch(r"all|[0-9]{1,9}", text):
        raise argparse.ArgumentTypeError(f"{text!r} is not the number of a fault, or 'all'")
    return text


def _fault(text: str) -> str:
    return one_of("fault", text, get_args(FaultName))
