"""What an experiment expects: limits of outages, degradation and recovery, or a violation."""

from __future__ import annotations

from typing import Annotated

import msgspec
from msgspec import Meta, field

from ha.spec.vocabulary import (
    Engine,
    OperationGroup,
    Period,
    Phase,
    SafetyChecker,
    Seconds,
)


class Bound(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Limits of a duration."""

    at_most_s: Annotated[Seconds | None, Meta(description="Upper limit.")] = field(name="at_most", default=None)
    at_least_s: Annotated[Seconds | None, Meta(description="Lower limit.")] = field(name="at_least", default=None)


class OperationBounds(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Limits of the outages of one operation group."""

    longest: Annotated[Bound | None, Meta(description="The longest outage.")] = None
    total: Annotated[Bound | None, Meta(description="All outages together.")] = None


class PercentBound(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Limits of a share, in percent."""

    at_most: Annotated[Annotated[float, Meta(ge=0, le=100)] | None, Meta(description="Upper limit.")] = None
    at_least: Annotated[Annotated[float, Meta(ge=0, le=100)] | None, Meta(description="Lower limit.")] = None


class DegradationBounds(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Limits of the failed and slow requests of one operation group. Outages count too."""

    longest: Annotated[Bound | None, Meta(description="The longest time with failed or slow requests.")] = None
    total: Annotated[Bound | None, Meta(description="All such times together.")] = None
    percent: Annotated[
        PercentBound | None, Meta(description="The share of all requests of the load that failed or were slow.")
    ] = None
    slow_s: Annotated[
        Period | None,
        Meta(
            description="A request is slow if its response comes this long after it was due. "
            "Default: 100ms, for rollouts and replacements 1s."
        ),
    ] = field(name="slow", default=None)


class Conviction(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """For an experiment that claims that an engine or a System is broken. A run passes if the checker reports a
    violation and fails if it does not. Other violations are shown but do not count. With any other engine the field has
    no effect, and every invariant must hold.
    """

    engine: Annotated[Engine | None, Meta(description="The broken engine. Required, except for a System.")] = None
    by: Annotated[SafetyChecker, Meta(description="The checker that must report a violation.")]


class Expect(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Limits that an experiment adds to the invariants. The invariants must hold in every run (the history is
    linearizable, no acknowledged write is lost), unless `conviction` expects a violation.
    """

    unavailability: Annotated[
        dict[OperationGroup, OperationBounds],
        Meta(
            description="Limits of outages, by group of operations. write and read: those of register, create, store, "
            "put and lock. The others have the names of their workloads."
        ),
    ] = {}
    degradation: Annotated[
        dict[OperationGroup, DegradationBounds],
        Meta(description="Limits of failed and slow requests, by group of operations."),
    ] = {}
    recovery: Annotated[
        dict[Phase, Bound],
        Meta(description="Limits of recovery, by phase: from the injection to the end of the phase."),
    ] = {}
    conviction: Annotated[
        Conviction | None, Meta(description="The violation that must be found. Default: none may be found.")
    ] = None
