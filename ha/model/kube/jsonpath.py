"""The subset of JSONPath that CustomResourceDefinitions use: one path without unions, ranges and recursion.

.spec.replicas    .metadata.annotations['example.com/a']    .status.conditions[?(@.type=="Ready")].status
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable
from typing import Any, TypeAlias

import orjson

Step: TypeAlias = Callable[[Any], Iterable[Any]]
"""Returns the selected children of a value."""

_STEP = re.compile(
    r"""\.(?P<member>(?:\\.|[^.\[\\])+)
    |\['(?P<quoted>[^']+)'\]
    |\["(?P<double_quoted>[^"]+)"\]
    |\[(?P<index>-?\d+|\*)\]
    |\[\?\(\s*@(?P<path>[^=!<>]+?)\s*(?:(?P<operator>==|!=)\s*(?P<literal>[^)]+?))?\s*\)\]""",
    re.VERBOSE,
)


class JsonPath:
    """A parsed path. Raises ValueError for one that is not supported."""

    def __init__(self, text: str) -> None:
        self._steps = [*_parse(text)]

    def find(self, value: Any) -> list[Any]:  # noqa: ANN401  (any JSON value)
        """Return all values at the path. Missing members are no error."""
        found = [value]
        for step in self._steps:
            found = [child for parent in found for child in step(parent)]
        return found


def _parse(text: str) -> Iterable[Step]:
    at = 1 if text.startswith("$") else 0
    while at < len(text):
        match = _STEP.match(text, at)
        if match is None:
            raise ValueError(f"unsupported path {text!r} at {text[at:]!r}")
        yield _step(match)
        at = match.end()


def _step(match: re.Match[str]) -> Step:
    if path := match["path"]:
        return _filter(JsonPath(path), match["operator"], match["literal"])
    index = match["index"]
    if index == "*" or match["member"] == "*":
        return _all
    if index is not None:
        return lambda value: value[int(index) :][:1] if isinstance(value, list) else ()
    name = match["quoted"] or match["double_quoted"] or re.sub(r"\\(.)", r"\1", match["member"])
    return lambda value: [value[name]] if isinstance(value, dict) and name in value else ()


def _all(value: object) -> Iterable[Any]:
    return value.values() if isinstance(value, dict) else value if isinstance(value, list) else ()


def _filter(path: JsonPath, operator: str | None, literal: str | None) -> Step:
    if operator is None or literal is None:
        return lambda value: [item for item in _all(value) if path.find(item)]
    wanted = literal[1:-1] if literal[0] in "'\"" else orjson.loads(literal)
    equal = operator == "=="
    return lambda value: [item for item in _all(value) if (path.find(item) == [wanted]) == equal]
