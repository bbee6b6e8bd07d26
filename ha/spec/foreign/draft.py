"""A Topology that is being put together from the files of other tools."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import SequenceMatcher
from typing import Any

import yaml

from ha.spec.foreign.settings import Setting, Settings
from ha.spec.parse import API_VERSION
from ha.spec.problems import Problem

_COUNT_MAX = 50


class Draft:
    def __init__(self) -> None:
        self.settings = Settings()
        self.counts: dict[str, int] = {}
        """By role."""
        self.api_hosts: list[str] = []
        """The addresses of the control planes, if a load balancer lists them."""
        self.assumptions: list[str] = []
        self.unapplied: list[Problem] = []
        """What is not carried over, besides the remaining `settings`."""
        self._fields: dict[str, Any] = {"etcd": {"topology": "stacked"}, "timings": {"preset": "upstream"}}
        self._origins: dict[str, Setting] = {}

    def set(self, field: str, value: object, origin: Setting | None = None) -> None:
        *parents, name = field.split(".")
        mapping = self._fields
        for parent in parents:
            mapping = mapping.setdefault(parent, {})
        mapping[name] = value
        if origin is not None:
            self._origins[field] = origin

    def count(self, role: str, count: int, origin: Setting) -> int:
        """Set the number of nodes of a role unless it is known, and return it. Raises SpecError."""
        if not 1 <= count <= _COUNT_MAX:
            raise origin.error(f"1 to {_COUNT_MAX} nodes of role {role}")
        return self.counts.setdefault(role, count)

    def assume(self, role: str, count: int) -> None:
        if role not in self.counts:
            self.counts[role] = count
            self.assumptions.append(f"{role} nodes: {count}. The files do not count them.")

    def at_origin(self, problem: Problem) -> Problem:
        """Move a problem of the topology to the setting behind its field, or behind the most similar one."""
        related = [one for one in self._origins if one.partition(".")[0] == problem.field.partition(".")[0]]
        if not related:
            return problem
        field = max(related, key=lambda one: SequenceMatcher(None, one, problem.field).find_longest_match().size)
        return self._origins[field].problem(f"for {problem.field}, {problem.message}", problem.allowed)

    def remarks(self) -> Iterator[str]:
        """Yield the lines that the user should read before a run."""
        left_out = sorted([*self.settings.remaining(), *self.unapplied], key=lambda one: (one.file, one.line or 0))
        for title, lines in (("Not carried over:", list(map(str, left_out))), ("Assumed:", self.assumptions)):
            if lines:
                yield title
                yield from (f"  {line if line.isprintable() else ascii(line)}" for line in lines)

    def file(self, name: str) -> str:
        """Return the text of the Topology, with the remarks as comments."""
        nodes = [{"role": role, "count": count} for role, count in self.counts.items() if count]
        head = {"apiVersion": API_VERSION, "kind": "Topology", "name": name, "nodes": nodes}
        text = yaml.safe_dump(head, sort_keys=False, default_flow_style=None)
        text += yaml.safe_dump(self._fields, sort_keys=False, allow_unicode=True)
        return text + "\n" + "".join(f"# {line}\n" for line in self.remarks())
