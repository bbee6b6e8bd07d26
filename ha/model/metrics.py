"""Metrics in Prometheus' text format, under the names and labels of Kubernetes and etcd.

Components count in plain attributes and histograms, which is cheap. Names and labels are added only during a scrape. A
component exports only what it measures.
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from typing import NamedTuple

from ha.http import Response
from ha.world import Host

_SAMPLE = re.compile(r"([a-zA-Z_:][a-zA-Z0-9_:]*)(?:\{(.*)\})? (\S+)(?: -?\d+)?")
_LABEL = re.compile(r'([a-zA-Z_][a-zA-Z0-9_]*)="((?:[^"\\]|\\.)*)"')
_ESCAPED = {"\\": r"\\", '"': r"\"", "\n": r"\n"}
_ESCAPES = str.maketrans(_ESCAPED)
_UNESCAPED = {escape: character for character, escape in _ESCAPED.items()}


def exponential_buckets(first: float, factor: float, count: int) -> tuple[float, ...]:
    """Return the bounds of buckets, as the function of the same name in Prometheus' client for Go."""
    bounds = (float(f"{first * factor**i:.12g}") for i in range(count))
    return tuple(int(bound) if bound.is_integer() else bound for bound in bounds)


class Histogram:
    """Counts values in buckets. `bounds`: the highest value of each bucket but the last."""

    __slots__ = ("bounds", "counts", "sum")

    def __init__(self, bounds: Sequence[float]) -> None:
        self.bounds = bounds
        self.counts = [0] * (len(bounds) + 1)
        self.sum = 0.0

    def observe(self, value: float) -> None:
        self.counts[bisect_left(self.bounds, value)] += 1
        self.sum += value

    def add(self, other: Histogram) -> None:
        """Add the values of a histogram with the same buckets."""
        self.counts = [ours + theirs for ours, theirs in zip(self.counts, other.counts, strict=True)]
        self.sum += other.sum


class Metrics:
    """The response to one scrape."""

    def __init__(self) -> None:
        self._lines: dict[str, list[str]] = {}  # by name, because the samples of a metric must be contiguous

    def counter(self, name: str, value: float, /, **labels: str) -> None:
        self._add("counter", name, value, labels)

    def gauge(self, name: str, value: float, /, **labels: str) -> None:
        self._add("gauge", name, value, labels)

    def histogram(self, name: str, histogram: Histogram, /, **labels: str) -> None:
        lines = self._lines_of(name, "histogram")
        text = _format_labels(labels)
        head = f"{name}_bucket{text[:-1]}," if text else f"{name}_bucket{{"
        total = 0
        for bound, count in zip((*histogram.bounds, "+Inf"), histogram.counts, strict=True):
            total += count
            lines.append(f'{head}le="{bound}"}} {total}')
        lines.append(f"{name}_sum{text} {_format(histogram.sum)}")
        lines.append(f"{name}_count{text} {total}")

    def process(self, host: Host) -> None:
        """Add the metrics that every process has. In a simulation there are none."""
        usage = host.usage()
        if usage is not None:
            self.counter("process_cpu_seconds_total", usage.cpu_s)
            self.gauge("process_resident_memory_bytes", usage.resident_bytes)
            self.gauge("process_virtual_memory_bytes", usage.virtual_bytes)
            self.gauge("process_start_time_seconds", usage.started_at)
            self.gauge("process_open_fds", usage.open_files)
            self.gauge("process_max_fds", usage.open_files_max)

    def response(self) -> Response:
        text = "".join(f"{line}\n" for lines in self._lines.values() for line in lines)
        return Response(200, text.encode(), "text/plain; version=0.0.4; charset=utf-8")

    def _add(self, kind: str, name: str, value: float, labels: dict[str, str]) -> None:
        self._lines_of(name, kind).append(f"{name}{_format_labels(labels)} {_format(value)}")

    def _lines_of(self, name: str, kind: str) -> list[str]:
        return self._lines.setdefault(name, [f"# TYPE {name} {kind}"])


class Sample(NamedTuple):
    name: str
    labels: dict[str, str]
    value: float


def parse(text: str) -> Iterator[Sample]:
    """Yield the samples of a response. Raises ValueError."""
    for line in text.splitlines():
        if not line or line.startswith("#"):
            continue
        match = _SAMPLE.fullmatch(line)
        if match is None:
            raise ValueError(f"not a sample: {line!r}")
        labels = {name: _unescape(value) for name, value in _LABEL.findall(match[2] or "")}
        yield Sample(match[1], labels, float(match[3]))


def _format(value: float) -> str:
    """Return all digits: a Unix time has more than ``%g`` prints."""
    return str(int(value)) if value == int(value) else repr(value)


def _format_labels(labels: dict[str, str]) -> str:
    """Return labels in braces. An empty label is the same as none."""
    text = ",".join(f'{name}="{value.translate(_ESCAPES)}"' for name, value in labels.items() if value)
    return f"{{{text}}}" if text else ""


def _unescape(text: str) -> str:
    return re.sub(r"\\.", lambda match: _UNESCAPED[match[0]], text) if "\\" in text else text
