"""Mutations are bugs that are generated from the source, so the search cannot be tuned to them.

A mutation negates a condition, moves a bound by one, or drops a statement. Its name is stable while its function does
not change: ``raft/core.py:RaftCore.tick:negate:2`` negates the second condition of that function.

Planting replaces the code of the function in this process, so that forks inherit it. Mutation libraries rewrite files
and start a test runner for each mutant, which would cost more than most searches. The new code also marks a byte of
shared memory when it runs. That shows whether a search *reached* the mutation.

Assertions, logging and code outside of functions are never mutated. Many other mutations are harmless too; only a
reader can decide that.
"""

from __future__ import annotations

import ast
from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from copy import deepcopy
from functools import cache
from importlib import import_module
from inspect import unwrap
from mmap import mmap
from pathlib import Path
from types import CodeType, FunctionType
from typing import Literal, NamedTuple

_ROOT = Path(__file__).parents[2] / "model"
PARTS: Mapping[str, tuple[str, ...]] = {
    "Raft": ("raft/*.py",),
    "store": tuple(
        f"etcd/{name}.py" for name in ("lessor", "machine", "mvcc", "service", "txn", "watch", "watch_stream")
    ),
    "API server": tuple(
        f"controlplane/apiserver/{name}.py" for name in ("cache", "reading", "registry", "store", "watching")
    ),
    "controllers": ("controlplane/manager.py", "controlplane/controller_manager/*.py"),
    "leader election": ("kube/election.py", "controlplane/candidate.py"),
    "load balancer": tuple(f"balancer/{name}.py" for name in ("backends", "balancer", "checks")),
}
"""The files of each part that is mutated."""

Kind = Literal["negate", "bound", "drop"]
_Function = ast.FunctionDef | ast.AsyncFunctionDef
_BOUNDS: Mapping[type[ast.cmpop], type[ast.cmpop]] = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
}
_MARK = "__mark__"
"""The global name of the function that marks a byte. It returns its second argument."""


class Mutation(NamedTuple):
    """One change to a function. `position`: that of the changed node in ``ast.walk`` of the function."""

    name: str
    part: str
    file: str
    function: str
    kind: Kind
    position: int
    line: int
    code: str
    """The unchanged code."""


@cache
def mutations() -> dict[str, Mutation]:
    """Return all mutations by name."""
    found = {}
    for part, patterns in PARTS.items():
        for file in sorted(path.relative_to(_ROOT).as_posix() for one in patterns for path in _ROOT.glob(one)):
            for name, function in _functions(_parse(file)).items():
                counts: Counter[Kind] = Counter()
                sites = [(node, i, kind) for i, node in enumerate(ast.walk(function)) for kind in _kinds(node)]
                exempt = {id(node) for one in ast.walk(function) if _is_exempt(one) for node in ast.walk(one)}
                for node, i, kind in sorted(sites, key=lambda site: _place(site[0])):
                    if id(node) not in exempt:
                        counts[kind] += 1
                        label = f"{file}:{name}:{kind}:{counts[kind]}"
                        code = ast.unparse(_condition(node) or node if kind == "negate" else node)
                        found[label] = Mutation(label, part, file, name, kind, i, _place(node)[0], code)
    return found


@contextmanager
def mutated(mutation: Mutation) -> Iterator[Callable[[], bool]]:
    """Plant a mutation in this process. Yields a function that reports whether it was reached, also in a fork."""
    with mmap(-1, 1) as marks, _edited([mutation], _mutate, marks):
        yield lambda: bool(marks[0])


@contextmanager
def traced() -> Iterator[Callable[[], dict[Mutation, int]]]:
    """Trace all conditions. Yields a function that returns how many of its two branches each one has taken."""
    conditions = [one for one in mutations().values() if one.kind == "negate"]
    with mmap(-1, 2 * len(conditions)) as marks, _edited(conditions, _trace, marks):
        yield lambda: {one: marks[2 * i] + marks[2 * i + 1] for i, one in enumerate(conditions)}


@cache
def _parse(file: str) -> ast.Module:
    return ast.parse((_ROOT / file).read_text(encoding="utf-8"))


def _functions(scope: ast.Module | ast.ClassDef, prefix: str = "") -> dict[str, _Function]:
    """Return the functions and methods by qualified name. Each includes its inner functions. Omits setters."""
    found: dict[str, _Function] = {}
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            found |= _functions(node, f"{prefix}{node.name}.")
        elif isinstance(node, _Function) and not any("setter" in ast.unparse(one) for one in node.decorator_list):
            found[prefix + node.name] = node
    return found


def _place(node: ast.AST) -> tuple[int, int]:
    shown = _condition(node) or node
    assert isinstance(shown, ast.expr | ast.stmt)
    return shown.lineno, shown.col_offset


def _condition(node: ast.AST) -> ast.expr | None:
    if isinstance(node, ast.comprehension):
        return node.ifs[0] if node.ifs else None
    has_test = isinstance(node, ast.If | ast.IfExp | ast.While) and not isinstance(node.test, ast.Constant)
    return node.test if has_test else None  # type: ignore[attr-defined]


def _kinds(node: ast.AST) -> list[Kind]:
    if _condition(node) is not None:
        return ["negate"]
    match node:
        case ast.Compare(ops=[first, *_]) if type(first) in _BOUNDS:
            return ["bound"]
        case ast.BinOp(op=ast.Add() | ast.Sub(), right=ast.Constant(value=1)):
            return ["bound"]
        case ast.Expr(value=ast.Call() | ast.Await()) | ast.Assign(targets=[ast.Attribute() | ast.Subscript()]):
            return ["drop"]
        case ast.AugAssign() | ast.Delete() | ast.Raise() | ast.Continue() | ast.Break() | ast.Return(value=None):
            return ["drop"]
    return []


def _is_exempt(node: ast.AST) -> bool:
    """Assertions and logging change nothing. Without an attribute that ``__init__`` sets, the first use would raise."""
    match node:
        case ast.Assert() | ast.FunctionDef(name="__init__" | "__post_init__"):
            return True
        case ast.Expr(value=ast.Call(func=ast.Attribute(attr=name) | ast.Name(id=name))):
            return name.lstrip("_") == "log"
    return False


def _mark(index: ast.expr, value: ast.expr) -> ast.expr:
    return ast.Call(ast.Name(_MARK, ast.Load()), [index, value], [])


def _set_condition(node: ast.AST, change: Callable[[ast.expr], ast.expr]) -> None:
    if isinstance(node, ast.comprehension):
        node.ifs[0] = change(node.ifs[0])
    else:
        assert isinstance(node, ast.If | ast.IfExp | ast.While)
        node.test = change(node.test)


def _mutate(node: ast.AST, mutation: Mutation, _: int) -> ast.AST:
    first = ast.Constant(0)
    if mutation.kind == "negate":
        _set_condition(node, lambda test: _mark(first, ast.UnaryOp(ast.Not(), test)))
        return node
    if isinstance(node, ast.Compare):
        return _mark(first, ast.Compare(node.left, [_BOUNDS[type(node.ops[0])](), *node.ops[1:]], node.comparators))
    if isinstance(node, ast.BinOp):
        return _mark(first, node.left)
    assert isinstance(node, ast.stmt)
    return ast.If(_mark(first, ast.Constant(None)), [node], [])  # keeps the variables of the function as they are


def _trace(node: ast.AST, _: Mutation, number: int) -> ast.AST:
    taken, skipped = (_mark(ast.Constant(2 * number + value), ast.Constant(value)) for value in (1, 0))
    _set_condition(node, lambda test: ast.IfExp(test, taken, skipped))
    return node


class _Replace(ast.NodeTransformer):
    def __init__(self, replacements: Mapping[int, ast.AST]) -> None:
        self._replacements = replacements

    def visit(self, node: ast.AST) -> ast.AST:
        return self._replacements.get(id(node)) or self.generic_visit(node)


@contextmanager
def _edited(
    sites: Iterable[Mutation], edit: Callable[[ast.AST, Mutation, int], ast.AST], marks: mmap
) -> Iterator[None]:
    """Apply `edit` to the node of each site, with the site's number, and replace the code of their functions."""

    def mark(index: int, value: object) -> object:
        marks[index] = 1
        return value

    by_file: dict[str, list[tuple[int, Mutation]]] = {}
    for number, site in enumerate(sites):
        by_file.setdefault(site.file, []).append((number, site))
    with ExitStack() as stack:
        for file, numbered in by_file.items():
            tree = deepcopy(_parse(file))
            nodes = {name: list(ast.walk(function)) for name, function in _functions(tree).items()}
            edited = [(node := nodes[one.function][one.position], edit(node, one, i)) for i, one in numbered]
            tree = _Replace({id(old): new for old, new in edited if old is not new}).visit(tree)  # type: ignore[assignment]
            compiled = compile(ast.fix_missing_locations(tree), _ROOT / file, "exec", dont_inherit=True)
            module = import_module("ha.model." + file.removesuffix(".py").removesuffix("/__init__").replace("/", "."))
            vars(module)[_MARK] = mark
            stack.callback(vars(module).pop, _MARK)
            for name in dict.fromkeys(one.function for _, one in numbered):
                function = _live_function(module, name)
                stack.callback(setattr, function, "__code__", function.__code__)
                function.__code__ = _find_code(compiled, function.__code__)
        yield


def _live_function(owner: object, name: str) -> FunctionType:
    for part in name.split("."):
        owner = vars(owner)[part]
    function = unwrap(getattr(owner, "fget", None) or getattr(owner, "func", owner))  # type: ignore[arg-type]
    assert isinstance(function, FunctionType), name
    return function


def _find_code(compiled: CodeType, old: CodeType) -> CodeType:
    codes = [compiled]
    for code in codes:
        if (code.co_qualname, code.co_firstlineno) == (old.co_qualname, old.co_firstlineno):
            return code
        codes += [one for one in code.co_consts if isinstance(one, CodeType)]
    raise LookupError(f"{old.co_filename} has changed since it was imported")
