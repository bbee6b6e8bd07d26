"""The testbed chooses between its systems in a few places, so that a further system needs few changes."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
_SYSTEM = re.compile(r"_?(system|system_name|other_system)")
_FLAG = re.compile(r"_?(is_system|of_systems|is_kubernetes|is_custom)")
_CLASS = re.compile(r"\b(System(Spec|Record|State|Report)|Cluster(State|Report)|(Kubernetes|Custom)Rules)\b")
_MAY_CHOOSE = re.compile(rf'(?<!ha\.)system|"System"|"custom"|{_FLAG.pattern}|{_CLASS.pattern}')
"""Saves parsing most files."""


def _name(node: ast.AST) -> str:
    if isinstance(node, ast.NamedExpr):
        return _name(node.value)
    return getattr(node, "attr", None) or getattr(node, "id", "")


def _tested(node: ast.AST) -> list[ast.expr]:
    match node:
        case ast.If(test=one) | ast.IfExp(test=one) | ast.UnaryOp(operand=one) | ast.Match(subject=one):
            return [one]
        case ast.BoolOp(values=several) | ast.comprehension(ifs=several):
            return several
        case ast.Compare(ops=[ast.In()], comparators=[ast.Name() | ast.Attribute()]):
            return []  # a look-up in a table, which counts once
        case ast.Compare():
            return [node.left, *node.comparators]
        case ast.MatchValue():
            return [node.value]
    return []


def _is_table(node: ast.AST) -> bool:
    keys = (key for one in ast.walk(node) if isinstance(one, ast.Dict) for key in one.keys)
    return any(isinstance(key, ast.Constant) and key.value == "custom" for key in keys)


def choices(node: ast.AST) -> Iterator[int]:
    """Yield the lines of the tables of systems, and of the conditions on a system. Assertions choose nothing."""
    if isinstance(node, ast.Assert):
        return
    is_table = isinstance(node, ast.Assign | ast.AnnAssign | ast.Return) and _is_table(node)
    is_by_class = isinstance(node, ast.Call) and _name(node.func) == "isinstance" and _CLASS.search(ast.unparse(node))
    if is_table or is_by_class or _FLAG.fullmatch(_name(node)):
        yield node.lineno
    for one in _tested(node):
        if _SYSTEM.fullmatch(_name(one)) or (isinstance(one, ast.Constant) and one.value in ("System", "custom")):
            yield one.lineno
    for child in ast.iter_child_nodes(node):
        yield from choices(child)


@pytest.mark.parametrize(
    "code",
    [
        "x = topology.system is None",
        "x = 1 if result.system else 2",
        "x = [one for one in all if (own := one.system)]",
        "x = topology.system_name == 'kubernetes'",
        "x = rules.kind == 'System'",
        "x = isinstance(state, ClusterState)",
        "x = result.of_systems",
        "X = {'kubernetes': 1, 'custom': 2}",
    ],
)
def test_each_spelling_of_a_choice_counts(code: str) -> None:
    assert set(choices(ast.parse(code))) == {1}


def test_at_most_15_places_choose_and_none_runs_or_judges() -> None:
    places = [
        f"{path.relative_to(ROOT)}:{line}"
        for path in sorted((ROOT / "ha").rglob("*.py"))
        if not path.is_relative_to(ROOT / "ha/model")  # it cannot see the testbed, and has an operating system
        and _MAY_CHOOSE.search(text := path.read_text())
        for line in sorted(set(choices(ast.parse(text))))
    ]
    assert [place for place in places if place.startswith(("ha/experiment/", "ha/check/"))] == []
    assert len(places) <= 15, "\n".join(places)
