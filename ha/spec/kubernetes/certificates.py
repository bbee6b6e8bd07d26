"""The fields ``certificates`` of a topology and of an experiment."""

from __future__ import annotations

from typing import TYPE_CHECKING, Annotated, TypeAlias

import msgspec
from msgspec import Meta, field

from ha.spec.durations import format_duration
from ha.spec.problems import Report
from ha.spec.vocabulary import Period

if TYPE_CHECKING:
    from ha.spec.model import Experiment, Topology

_RENEW = "renew-certificates"
EXPIRY = "expire-certificates"
"""The name under which a run records the expiry among its faults."""


class CertificateLifetime(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A short life for the certificates that kubeadm manages: of etcd, the API servers, the controller-managers, the
    schedulers and the clients of the load. Those of the authorities and the kubelets do not expire.
    """

    lifetime_s: Annotated[Period, Meta(description="They expire this long after the cluster begins to start.")] = field(
        name="lifetime"
    )


class CertificateExpiry(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The certificates that kubeadm manages expire at a time of the load, whatever lifetime the topology has. They are
    issued before the cluster starts, so the load begins only when `start_within` has passed.
    """

    expire_at_s: Annotated[Period, Meta(description="The time of the load at which they expire.")] = field(
        name="expire_at"
    )
    start_within_s: Annotated[
        Period | None,
        Meta(
            description="The time for the start of the cluster and of the clients. If they need more, the run "
            "ends there. Default: the duration of a Lease, plus 6s in a simulation, 90s with a real control plane, "
            "and otherwise 20s."
        ),
    ] = field(name="start_within", default=None)


TopologyCertificates: TypeAlias = Annotated[
    CertificateLifetime | None, Meta(description="Lets certificates expire. Default: they last for a year.")
]
ExperimentCertificates: TypeAlias = Annotated[
    CertificateExpiry | None, Meta(description="Lets certificates expire under load. Default: as in the topology.")
]


def check_certificates(topology: Topology, spec: Experiment | None, report: Report) -> None:
    """Check the field of an experiment and its steps, or with None the field of the topology."""
    fields = ["certificates"] if (spec or topology).certificates is not None else []
    fields += [f"steps[{i}].step" for i, one in enumerate(spec.steps if spec else ()) if one.step == _RENEW]
    for path in fields if topology.insecure else ():
        report(path, f"{topology.name!r} runs without TLS", allowed="security: tls, and no --insecure")


def check_expiry_time(spec: Experiment, report: Report) -> None:
    if spec.certificates is not None and spec.certificates.expire_at_s >= spec.duration_s:
        found, end = format_duration(spec.certificates.expire_at_s), format_duration(spec.duration_s)
        report("certificates.expire_at", f"found {found}", allowed=f"before the load ends at {end}")
