"""Benchmarks: one module per measure. `ha.bench.runner` lists them; `ha.compare.measure` has what they share."""

from __future__ import annotations

from ha.compare.measure import CannotMeasureError, Listener, Measure, Measured, Session, row

__all__ = ["CannotMeasureError", "Listener", "Measure", "Measured", "Session", "row"]
