"""Prints what programs can rely on, one fact a line. `test_interface` compares it with the record of each release.

To record a release, run this file with the Python in which that release is installed:

    python -P tests/compatibility/interface.py > tests/data/releases/NAME/interface.txt
"""

from __future__ import annotations

import argparse
import importlib
import inspect
import io
import json
import pkgutil
import re
from collections.abc import Iterator
from contextlib import redirect_stdout, suppress
from importlib.metadata import distribution
from pathlib import Path
from typing import Any

import msgspec
import pytest

import ha
from ha import pytest_plugin
from ha.cli import main
from ha.control import errors
from ha.spec.custom.templates import INHERITED, PLACEHOLDERS
from ha.spec.schema import schema

_JSON_TYPES = {
    "run": ["ha.history.result:Result"],
    "check": ["ha.report.check:Checked", "ha.cli.check:Checked"],
    "validate .problems[]": ["ha.spec.problems:Problem"],
    "doctor .findings[]": ["ha.world.real.doctor:Finding"],
    "up": ["ha.cluster.cluster_state:ClusterState", "ha.cli.clusters:ClusterState"],
    "status .clusters[]": ["ha.cli.status:ClusterReport"],
    "status of a System .clusters[]": ["ha.control.custom:SystemReport", "ha.cli.system_status:SystemReport"],
    "chaos": ["ha.history:FaultEvent"],
    "chaos with a restart ": ["ha.history.events:ProcessRestart"],
    "runs .runs[]": ["ha.control.past_runs:PastRun"],
    "step": ["ha.history:StepEvent"],
    "install .programs[]": ["ha.world.real.installation.installer:Installed"],
    "fuzz": ["ha.cli.fuzz:Found"],
    "bench": ["ha.history.benchmark:BenchmarkResult", "ha.cli.bench:BenchmarkResult"],
    "compare": ["ha.history.comparison:ComparisonResult"],
    "list .*[]": ["ha.cli.list:Item"],
}
"""What each command prints with ``--json``. A type may have another place in each release."""
_JSON_COMMANDS = (["validate", "etcd-3"], ["doctor"], ["status"], ["list"], ["runs"])
"""These print a dictionary, whose keys only a run shows."""
_USER_MODULES = {"ha": [], "ha.client": ["Isolation", "LOCK_HOLD_S"], "ha.promise": ["Calls"]}
"""The modules that users' code imports, with their constants and type aliases."""
_DOCUMENTED = (
    "ha.bench.runner:bench",
    "ha.chaos.faults:ACTIONS",
    "ha.cluster.plan:plan",
    "ha.cluster.system:KUBERNETES",
    "ha.cluster.workloads.drivers:DRIVERS",
    "ha.pytest_plugin:ha_cluster",
    "ha.spec.faults:FAULT_KINDS",
)
"""The manual names these, although no package exports them."""
_VARIABLES = ("HA_CONDA_CHANNEL", "HA_KEEP_DISKS", "HA_RELEASES")
"""The environment variables that the manual documents."""


def interface() -> set[str]:
    """Everything but the exports."""
    return {*_commands(), *_json(), *_files(), *_routes(), *_names(), *_pytest_options(), *_packaging()}


def _commands() -> Iterator[str]:
    parser = main.parser() if hasattr(main, "parser") else main._parser()
    [commands] = [action.choices for action in parser._actions if isinstance(action, argparse._SubParsersAction)]
    for name, command in {"": parser, **commands}.items():
        positions = [action for action in command._actions if not action.option_strings]
        for action in command._actions:
            for word in action.option_strings or [f"argument {positions.index(action) + 1}"]:
                yield f"command ha {name} {word}"
                yield from (f"command ha {name} {word} = {choice}" for choice in action.choices or ())
                if action.required:
                    yield f"required command ha {name} {word}"


def _json() -> Iterator[str]:
    for name, places in _JSON_TYPES.items():
        for place in places:
            with suppress(ImportError, AttributeError):  # not in this release; the test misses its lines
                found = msgspec.json.schema(pkgutil.resolve_name(place), schema_hook=lambda _: {"type": "any"})
                yield from _fields(f"json {name}" if " " in name else f"json {name} ", found, found)
    for words in _JSON_COMMANDS:
        yield from (f"json {words[0]} .{key}" for key in _printed_json(words))


def _printed_json(words: list[str]) -> dict[str, Any]:
    with redirect_stdout(io.StringIO()) as printed, suppress(SystemExit):
        main.main([*words, "--json"])
    return json.loads(printed.getvalue() or "{}")


def _files() -> Iterator[str]:
    for kind in ("Topology", "Experiment", "Scenario", "Benchmark", "System"):
        root = schema(kind)
        for one in root.get("oneOf", [root]):
            name = one["properties"].get("measure", {}).get("const", kind)
            yield from _fields(f"file {name} ", one, root, is_input=True)


def _fields(path: str, node: dict[str, Any], root: dict[str, Any], *, is_input: bool = False) -> Iterator[str]:
    """Yield the fields below a JSON Schema and, for input, their values."""
    if "$ref" in node:
        definition = root["$defs"][node["$ref"].rpartition("/")[2]]
        node = definition if path.count(".") < 12 else {}
    for one in node.get("anyOf", node.get("oneOf", [])):
        yield from _fields(path, one, root, is_input=is_input)
    for key, suffix in (("items", "[]"), ("additionalProperties", ".*")):
        if isinstance(node.get(key), dict):
            yield from _fields(path + suffix, node[key], root, is_input=is_input)
    for name, one in node.get("properties", {}).items():
        yield f"{path}.{name}"
        if not (is_input and path == "file Scenario " and name in ("topology", "experiment")):  # as in their own files
            yield from _fields(f"{path}.{name}", one, root, is_input=is_input)
    if is_input:
        yield from (f"required {path}.{name}" for name in node.get("required", ()))
        values = node.get("propertyNames", node)
        yield from (f"{path} = {value}" for value in values.get("enum", values.get("examples", ())))


def _routes() -> Iterator[str]:
    for source in Path(ha.__file__).parent.glob("live/*.py"):
        for method, paths in re.findall(r'case "(GET|POST)", (.*)', source.read_text(encoding="utf-8")):
            yield from (f"route {method} {path}" for path in re.findall(r'"(/[^"]*)"', paths))


def _names() -> Iterator[str]:
    yield from (f"exit code {name} = {code}" for name, code in vars(errors).items() if isinstance(code, int))
    yield from (f"placeholder {name}" for name in PLACEHOLDERS)
    yield from (f"inherited variable {name}" for name in INHERITED)
    source = "".join(file.read_text(encoding="utf-8") for file in Path(ha.__file__).parent.rglob("*.py"))
    yield from (f"variable {name}" for name in _VARIABLES if f'"{name}"' in source)
    for kind, items in _printed_json(["list"]).items():
        yield from (f"listed {kind} {item['name']}" for item in items)


def _pytest_options() -> Iterator[str]:
    parser = pytest.Parser(_ispytest=True)
    pytest_plugin.pytest_addoption(parser)
    yield from (f"pytest option {name}" for option in parser.getgroup("ha").options for name in option.names())
    yield from (f"pytest setting {name}" for name in parser._inidict)


def _packaging() -> Iterator[str]:
    package = distribution("ha-testbed")
    yield from (f"extra {name}" for name in package.metadata.get_all("Provides-Extra", []))
    yield from (f"entry point {entry.group} {entry.name}" for entry in package.entry_points)


def _exports() -> Iterator[str]:
    root = Path(ha.__file__).parent
    for init in root.rglob("__init__.py"):
        package = importlib.import_module(".".join(init.parent.relative_to(root.parent).parts))
        for name in getattr(package, "__all__", ()):
            yield from exported(f"{package.__name__}:{name}")
    for module, constants in _USER_MODULES.items():
        members = vars(importlib.import_module(module))
        defined = [name for name, value in members.items() if getattr(value, "__module__", None) == module]
        for name in [*defined, *constants]:
            if not name.startswith("_"):
                yield from exported(f"{module}:{name}")
    for name in _DOCUMENTED:
        yield from exported(name)


def exported(name: str) -> Iterator[str]:
    """Yield the lines of ``package:name``, with arguments and members. Raises ImportError or AttributeError."""
    value = pkgutil.resolve_name(name)
    yield from _callable(f"export {name}", value)
    for member in dir(value) if inspect.isclass(value) else ():
        owner = next((base for base in value.__mro__ if member in vars(base)), object)
        if not member.startswith("_") and owner.__module__.startswith("ha."):
            yield from _callable(f"export {name}.{member}", getattr(value, member))
    if inspect.isclass(value) and name.partition(":")[0] in _USER_MODULES:
        yield from _user_class(f"export {name}", value)


def _user_class(path: str, cls: type) -> Iterator[str]:
    """Yield the bases of a class, the attributes of its instances, and the methods that a subclass must define."""
    yield from (f"required {path}.{method}" for method in getattr(cls, "__abstractmethods__", ()))
    for base in cls.__mro__:
        if issubclass(base, Exception) and base is not cls:
            yield f"{path} is caught as {base.__name__}"
        if base.__module__.startswith("ha."):
            assigned = re.findall(r"\bself\.(\w+)(?:: .+)? = ", inspect.getsource(base))
            attributes = [*inspect.get_annotations(base), *assigned]
            yield from (f"{path}.{name}" for name in attributes if not name.startswith("_"))


def _callable(path: str, value: object) -> Iterator[str]:
    yield path
    if not (inspect.isclass(value) or inspect.isroutine(value)):
        return
    with suppress(ValueError):  # a class without a signature, such as an exception
        for i, one in enumerate(inspect.signature(value).parameters.values()):
            is_named = one.kind in (one.POSITIONAL_OR_KEYWORD, one.KEYWORD_ONLY)
            if one.name != "self" and is_named:
                yield f"{path}({one.name})"
                if one.kind is one.POSITIONAL_OR_KEYWORD:
                    yield f"{path}({one.name}) at {i}"
                if one.default is one.empty:
                    yield f"required {path}({one.name})"


if __name__ == "__main__":
    print(*sorted({*interface(), *_exports()}), sep="\n")  # noqa: T201  (a script)
