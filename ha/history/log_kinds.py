"""Groups the log lines and error messages of any program by the statement that wrote them."""

from __future__ import annotations

import re

_CHARACTERS_MAX = 300
_WORDS_MAX = 16
_WORD = re.compile(r"[\w-]+")


def kind_of_line(line: str) -> str:
    """Return the first words of a line, except those with a digit: times, addresses, nodes, keys and counters."""
    words = [word for word in _WORD.findall(line[:_CHARACTERS_MAX]) if not any(map(str.isdigit, word))]
    return " ".join(words[:_WORDS_MAX])
