"""Writes a scenario as a file that people can read, and that loads as the same scenario.

It uses the same description of the types as `convert`. Fields with their default are left out, and a value that fits
into one line gets one, as in the catalogue. The topology and the experiment are written in place, so the file needs no
other.
"""

from __future__ import annotations

from collections.abc import Mapping
from math import inf
from typing import Any, TypeAlias

import msgspec
import yaml
from msgspec import inspect

from ha.spec.durations import format_duration
from ha.spec.load import API_VERSION
from ha.spec.model import Scenario, Target, Topology
from ha.spec.parse import plain_value
from ha.spec.schedule import FOREVER, Fault
from ha.spec.timings import Timings, nearest_preset, own_values
from ha.spec.types import fields_of, is_duration, unwrap
from ha.spec.vocabulary import TimingsName

_WIDTH = 110
_WHOLE = ("needs", "topology", "experiment", "nodes", "roles", "files", "workloads", "faults", "steps")
"""Fields that always take several lines."""
_Tree: TypeAlias = "str | float | list[_Tree] | dict[str, _Tree]"


def dump(scenario: Scenario, *, comment: str = "", needs: Mapping[str, str] | None = None) -> str:
    """Return a Scenario file that loads as an equal scenario. `comment`: text for the top of the file."""
    fields: dict[str, _Tree] = {"apiVersion": API_VERSION, "kind": "Scenario", "name": scenario.name}
    optional = {"world": scenario.world, "seed": scenario.seed, "mutant": scenario.mutant}
    fields |= {name: value for name, value in optional.items() if value is not None}
    if needs:
        fields["needs"] = {**needs}
    if scenario.branches:
        fields["branches"] = [_struct(branch) for branch in scenario.branches]
    if scenario.parameters:
        used = {"topology": scenario.topology.parameters, "experiment": scenario.experiment.parameters}
        fields["saved_with"] = {part: {**values} for part, values in used.items() if values}
    fields["topology"] = _topology(scenario.topology)
    experiment = _struct(scenario.experiment)
    if scenario.experiment.topologies == [scenario.topology.name]:
        del experiment["topologies"]
    experiment.setdefault("faults", [])
    fields["experiment"] = experiment
    root = _Representer(default_flow_style=True, sort_keys=False).represent_data(fields)
    _expand(root, 0)
    return "".join(f"# {line}".rstrip() + "\n" for line in comment.splitlines()) + _serialize(root, _WIDTH)


# ---- values to trees


def _topology(topology: Topology) -> dict[str, _Tree]:
    fields = _struct(topology.rules.fields())
    fields.pop("timings", None)
    if topology.timings_name != "upstream":
        fields["timings"] = _timings(topology.timings, topology.timings_name, topology.pinned_timings)
    return fields


def _timings(timings: Timings, name: TimingsName, pinned: list[str]) -> _Tree:
    """Return a preset, or the nearest one and the values that the file sets."""
    if name != "explicit":
        return name
    preset = nearest_preset(timings)
    values = own_values(timings, pinned) or {"etcd_heartbeat": timings.etcd_heartbeat}
    return {"preset": preset, **{field: format_duration(value) for field, value in values.items()}}


def _struct(value: msgspec.Struct) -> dict[str, _Tree]:
    """Return the fields that differ from their default."""
    fields = [(field, getattr(value, field.name)) for field in fields_of(type(value))]
    tree = {
        field.encode_name: _value(v, field.type)
        for field, v in fields
        if field.required or (v != field.default and not (field.default_factory in (list, dict) and not v))
    }
    return {**tree, "for": FOREVER} if isinstance(value, Fault) and value.is_permanent else tree


def _value(value: Any, type_: inspect.Type) -> _Tree:  # noqa: ANN401  (any value of a field)
    plain = unwrap(type_)
    if isinstance(value, Target) and value == Target(select=value.select):
        return value.select
    if isinstance(value, msgspec.Struct):
        return _struct(value)
    if isinstance(plain, inspect.ListType):
        return [_value(item, plain.item_type) for item in value]
    if isinstance(plain, inspect.DictType):
        return {key: _value(item, plain.value_type) for key, item in value.items()}
    if is_duration(type_):
        return format_duration(value)
    return int(value) if isinstance(value, float) and value.is_integer() and abs(value) < 1e15 else value


# ---- trees to text


class _Representer(yaml.representer.SafeRepresenter):
    def represent_scalar(self, tag: str, value: str, style: str | None = None) -> yaml.ScalarNode:
        """PyYAML quotes what YAML 1.1 would misread. Also quote what `parse` would misread, such as ``1e3``."""
        if tag.endswith(":str") and not (value.isprintable() and plain_value(value) == value):
            style = "|" if "\n" in value and value.replace("\n", "").isprintable() else '"'
        return super().represent_scalar(tag, value, style)


class _Dumper(yaml.SafeDumper):
    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002, FBT001, FBT002
        """Indent a list under its key."""
        super().increase_indent(flow, indentless=False)

    def write_folded(self, text: str) -> None:
        """Leave room for a word, because PyYAML breaks a line only after it has passed the width."""
        self.best_width -= 10
        super().write_folded(text)
        self.best_width += 10


def _serialize(node: yaml.Node, width: float) -> str:
    return yaml.serialize(node, Dumper=_Dumper, width=width, allow_unicode=True)


def _expand(node: yaml.Node, indent: int) -> None:
    """Write a node on several lines, and likewise each of its parts that does not fit into one line."""
    if isinstance(node, yaml.CollectionNode):
        node.flow_style = False
        for part in node.value:
            key, value = (part[0].value, part[1]) if isinstance(node, yaml.MappingNode) else ("", part)
            if key in _WHOLE or indent + len(f"{key}: ") + _serialize(value, inf).index("\n") > _WIDTH:
                _expand(value, indent + 2)
    elif isinstance(node, yaml.ScalarNode) and node.style is None and node.value == node.value.strip():
        node.style = ">" if " " in node.value else None
