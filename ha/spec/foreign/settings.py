"""The settings in the YAML of another tool, as a flat list with their lines.

A reader takes the settings that it carries over. What remains is listed for the user, so that a field which no reader
knows is never lost silently. Values are not listed, because they may be secrets.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from ha.spec.foreign.fields import text
from ha.spec.parse import Mapping, Node, Scalar, Sequence
from ha.spec.problems import Problem, SpecError

_AFTER_NAME = re.compile(r"[^][\w./-].*", re.DOTALL)
"""A value may have slipped into a key, as in ``name: token=abc``."""
_NAMED_LISTS = ("extraArgs", "kubeletExtraArgs", "extraEnvs")
"""v1beta3 has mappings here, v1beta4 has lists of names and values."""


class Setting(NamedTuple):
    """`key`: the kind of the document and the path in it. `value`: a scalar or a list."""

    file: Path
    line: int
    key: str
    value: Node

    @property
    def text(self) -> str:
        return text(self.value).strip()

    def problem(self, message: str, allowed: str = "") -> Problem:
        name = _AFTER_NAME.sub("", self.key)
        return Problem(file=str(self.file), line=self.line, field=name, message=message, allowed=allowed)

    def error(self, allowed: str) -> SpecError:
        return SpecError([self.problem(f"found {self.value}", allowed)])


class Settings:
    def __init__(self) -> None:
        self._open: dict[str, Setting] = {}
        self._left_out: list[Problem] = []

    def add(self, file: Path, key: str, node: Node) -> None:
        """Add the settings below a node. Each replaces an earlier one with its key. Raises SpecError."""
        for setting in _flatten(Setting(file, node.line, key, node)):
            if setting.key in (f"{key}.apiVersion", f"{key}.kind"):
                continue
            if (earlier := self._open.get(setting.key)) and (not earlier.text or earlier.text != setting.text):
                self.leave_out(earlier, f"{file}:{setting.line} sets it too")
            self._open[setting.key] = setting

    def text(self, key: str) -> str:
        """Return a value without taking it."""
        return self._open[key].text if key in self._open else ""

    def take(self, key: str) -> Setting | None:
        return self._open.pop(key, None)

    def below(self, key: str) -> dict[str, Setting]:
        """Return the settings of a mapping by their names, without taking them."""
        return {one.removeprefix(f"{key}."): found for one, found in self._open.items() if one.startswith(f"{key}.")}

    def leave_out(self, setting: Setting, reason: str) -> None:
        self._open.pop(setting.key, None)
        self._left_out.append(setting.problem(reason))

    def remaining(self) -> list[Problem]:
        """Return all that was not carried over. The message is the reason, if there is a special one."""
        return [*self._left_out, *(one.problem("") for one in self._open.values())]


def _flatten(setting: Setting) -> Iterator[Setting]:
    file, _, key, node = setting
    if isinstance(node, Mapping):
        for name, entry in node.entries.items():
            yield from _flatten(Setting(file, entry.line, f"{key}.{name}", entry.value))
    elif isinstance(node, Scalar) and node.value is None:
        return
    elif key.rpartition(".")[2] in _NAMED_LISTS:
        for item in node.items if isinstance(node, Sequence) else [node]:
            if not (name := text(item, "name")):
                raise Setting(file, item.line, key, item).error("a mapping, or a list of items with name and value")
            yield Setting(file, item.line, f"{key}.{name}", Scalar(text(item, "value"), text(item, "value"), item.line))
    else:
        yield setting
