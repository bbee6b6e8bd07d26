"""Resource quantities."""

from __future__ import annotations

from fractions import Fraction
from typing import Any

import pytest

from ha.model.kube.quantity import canonical_quantity, format_quantity, parse_quantity


@pytest.mark.parametrize(
    ("text", "value"),
    [
        ("500m", Fraction(1, 2)),
        ("2", Fraction(2)),
        (4, Fraction(4)),
        ("0.1", Fraction(1, 10)),
        ("128Mi", Fraction(128 * 1024**2)),
        ("1G", Fraction(10**9)),
        ("1e3", Fraction(1000)),
        ("1E", Fraction(10**18)),
        ("5E-1", Fraction(1, 2)),
        ("100n", Fraction(1, 10**7)),
    ],
)
def test_quantity_is_exact(text: object, value: Fraction) -> None:
    assert parse_quantity(text) == value


@pytest.mark.parametrize("text", ["", "x", "1Zi", "--1", "1 Gi", "Mi"])
def test_invalid_quantity_is_rejected(text: str) -> None:
    with pytest.raises(ValueError, match="not a quantity"):
        parse_quantity(text)


@pytest.mark.parametrize(
    ("text", "is_bytes", "formatted"),
    [
        ("0", True, "0"),
        ("1.5", False, "1500m"),
        ("1000", False, "1k"),
        ("1024", False, "1024"),
        ("1024Mi", True, "1Gi"),
        ("1.5Gi", True, "1536Mi"),
        ("100M", True, "100M"),
        ("0.1n", False, "1n"),
    ],
)
def test_quantity_has_a_canonical_form(text: str, is_bytes: Any, formatted: str) -> None:
    assert format_quantity(parse_quantity(text), is_bytes=is_bytes) == formatted


@pytest.mark.parametrize(
    ("text", "expected"),
    [("0.5", "500m"), ("1024Mi", "1Gi"), ("1.5Gi", "1536Mi"), ("1Ei", "1Ei"), ("1e3", "1e3"), ("1 core", None)],
)
def test_canonical_form(text: str, expected: str | None) -> None:
    assert canonical_quantity(text) == expected
