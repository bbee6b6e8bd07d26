"""``ha list``: what can be run by name."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from textwrap import TextWrapper
from typing import Any

import msgspec
from rich.text import Text

from ha.cli.console import show
from ha.cli.json_output import show_json
from ha.control import errors
from ha.control.repeat import command
from ha.report.terminal import plain_table
from ha.spec import Benchmark, Experiment, Topology
from ha.spec.catalogue import catalogue, kind_in
from ha.spec.faults import FAULT_KINDS
from ha.spec.load import load
from ha.spec.steps import STEP_KINDS

_KINDS = {"topologies": "topology", "systems": "system", "experiments": "experiment", "benchmarks": "benchmark"}
_FIRST = ("stacked-3", "external-3", "kill-etcd-leader", "restore-from-snapshot", "stacked-or-external")
_TABLES: dict[str, Mapping[Any, Any]] = {"faults": FAULT_KINDS, "steps": STEP_KINDS}


class Item(msgspec.Struct, frozen=True):
    """One file of the catalogue, one fault or one step."""

    name: str
    description: str


def list_catalogue(arguments: argparse.Namespace) -> int:
    """Print the names with one line of description each."""
    if sys.stdout.isatty() and not (arguments.kind or arguments.all or arguments.json):
        _show_overview()
        return errors.OK
    chosen = [*_KINDS, *_TABLES] if arguments.kind is None else [arguments.kind]
    kinds = {name: _files(_KINDS[name]) if name in _KINDS else _rows(name) for name in chosen}
    if arguments.json:
        show_json(kinds)
        return errors.OK
    for kind, items in kinds.items():
        table = plain_table(kind, "")
        table.columns[0].no_wrap = True
        for item in items:
            table.add_row(item.name, Text(item.description))
        show(table)
        print()
    return errors.OK


def _show_overview() -> None:
    """Print the first names of each kind, on 80 columns and at most 22 lines."""
    kinds = {name: kind_in(path) for name, path in catalogue().items()}
    for title in (*_KINDS, *_TABLES):
        names = list(_TABLES.get(title) or (name for name, kind in kinds.items() if kind == _KINDS[title]))
        names.sort(key=lambda name: name not in _FIRST)
        head = f"{len(names):3} {title:13}"
        wrapper = TextWrapper(79, head, " " * len(head), break_on_hyphens=False, max_lines=3, placeholder=" ...")
        print(wrapper.fill(", ".join(names)))
    print(f"\nDescribe one kind: {command(['list', 'systems'])}. Everything: {command(['list', '--all'])}")
    print(f"Run a topology, a system or an experiment: {command(['run', 'NAME'])}")


def _files(kind: str) -> list[Item]:
    paths = {name: path for name, path in catalogue().items() if kind_in(path) == kind}
    return [Item(name, _description(load(path))) for name, path in sorted(paths.items())]


def _description(spec: object) -> str:
    """The first sentence about a file."""
    match spec:
        case Topology():
            text = spec.description
        case Experiment():
            text = spec.claim
        case Benchmark():
            text = spec.question
        case _:
            text = ""
    first_sentence, _, _ = " ".join(text.split()).partition(". ")
    return first_sentence.removesuffix(".")


def _rows(table: str) -> list[Item]:
    return [Item(name, kind.summary) for name, kind in _TABLES[table].items()]
