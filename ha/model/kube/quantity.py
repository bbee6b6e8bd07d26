"""Resource quantities (``500m``, ``2``, ``128Mi``, ``1e3``) as exact numbers.

The grammar is that of k8s.io/apimachinery/pkg/api/resource. Values are Fractions, so sums of requests compare exactly
with a node's capacity. With floats, the tenth pod of 100m would not fit on a node with one CPU.
"""

from __future__ import annotations

import re
from fractions import Fraction
from functools import lru_cache
from math import ceil

_PATTERN = re.compile(
    r"^([+-]?(?:[0-9]{1,99}(?:\.[0-9]{0,99})?|\.[0-9]{1,99}))"
    r"(m|k|M|G|T|P|E|Ki|Mi|Gi|Ti|Pi|Ei|n|u|[eE][+-]?[0-9]{1,3})?$"
)
"""The digits of number and exponent are limited, because the value is an exact number."""
_LENGTH_MAX = 64
_SUFFIX = {
    "n": Fraction(1, 10**9),
    "u": Fraction(1, 10**6),
    "m": Fraction(1, 1000),
    **{suffix: Fraction(1000**power) for power, suffix in enumerate(("k", "M", "G", "T", "P", "E"), 1)},
    **{suffix: Fraction(1024**power) for power, suffix in enumerate(("Ki", "Mi", "Gi", "Ti", "Pi", "Ei"), 1)},
}
_BINARY = ("Ei", "Pi", "Ti", "Gi", "Mi", "Ki")
_DECIMAL = ("E", "P", "T", "G", "M", "k", "", "m", "u")


def parse_quantity(text: object) -> Fraction:
    """Return the value in base units (cores, bytes, items). Raises ValueError."""
    match = _PATTERN.fullmatch(str(text))
    if match is None:
        raise ValueError(f"not a quantity: {text!r}")
    number, suffix = Fraction(match[1]), match[2]
    if suffix is None:
        return number
    if suffix not in _SUFFIX:
        return number * Fraction(10) ** int(suffix[1:])
    return number * _SUFFIX[suffix]


def format_quantity(value: Fraction, *, is_bytes: bool = False) -> str:
    """Return the canonical form: a whole number with the largest possible suffix, such as ``1500m``.

    A number of bytes has a binary suffix if it is a multiple of 1024.
    """
    for suffix in _BINARY if is_bytes and value and value % 1024 == 0 else _DECIMAL if value else ("",):
        number = value / _SUFFIX.get(suffix, 1)
        if number.denominator == 1:
            return f"{number}{suffix}"
    return f"{ceil(value / _SUFFIX['n'])}n"


def canonical_quantity(text: str) -> str | None:
    """Return a quantity as the API stores it: ``0.5`` becomes ``500m``. Return None for invalid text."""
    return _canonical(text) if len(text) <= _LENGTH_MAX else None


@lru_cache(maxsize=1024)
def _canonical(text: str) -> str | None:
    match = _PATTERN.fullmatch(text)
    if match is None:
        return None
    has_exponent = match[2] is not None and match[2] not in _SUFFIX
    return text if has_exponent else format_quantity(parse_quantity(text), is_bytes=text.endswith("i"))
