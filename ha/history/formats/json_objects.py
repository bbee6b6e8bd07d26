"""The objects of a JSON file, with their lines: one per line, indented one after another, or in an array."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from typing import Any

from ha.history.formats.format import LineError
from ha.history.jsonl import is_cut_off

_GAP = re.compile(r"[\s,\ufeff]*")


class JsonObjects:
    """Yields each object with the line in which it begins. Raises LineError with `allowed`."""

    def __init__(self, text: str, allowed: str) -> None:
        self._text = text
        self._allowed = allowed
        self.torn = False
        """The last line was cut off and was dropped. It is set when the iteration ends."""

    def __iter__(self) -> Iterator[tuple[int, dict[str, Any]]]:
        text, decoder = self._text, json.JSONDecoder(object_pairs_hook=_unique, parse_constant=_reject)
        at, counted, line, in_array = 0, 0, 1, False
        while True:
            gap = _GAP.match(text, at)
            assert gap is not None, "a gap may be empty"
            at = gap.end()
            if at == len(text):
                break
            line, counted = line + text.count("\n", counted, at), at
            if text[at] == ("]" if in_array else "["):
                at, in_array = at + 1, not in_array
                continue
            try:
                value, at = decoder.raw_decode(text, at)
            except (ValueError, RecursionError) as error:
                if text.find("\n", at) < 0 and text[at] in "{\0" and is_cut_off(text[at:].encode("utf-8", "replace")):
                    self.torn = True
                    return
                reason = str(error).partition(" (char ")[0]
                raise LineError(line, f"invalid JSON ({reason})", self._allowed) from error
            if not isinstance(value, dict):
                raise LineError(line, "not a JSON object", self._allowed)
            yield line, value
        if in_array:
            raise LineError(line, "[ is not closed", self._allowed)


def _unique(pairs: list[tuple[str, object]]) -> dict[str, object]:
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise ValueError("an object has a field twice")
    return fields


def _reject(constant: str) -> None:
    raise ValueError(f"{constant} is not a number")
