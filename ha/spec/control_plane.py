"""The field ``control_plane`` of a topology."""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from ha.spec.vocabulary import ControlPlaneEngine, RealComponent


class ControlPlane(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """What implements the API server, the scheduler and the controller-manager."""

    engine: Annotated[
        ControlPlaneEngine,
        Meta(
            description="embedded: our model of them. kubernetes: the real programs, in the real world only, with TLS "
            "and on a network of namespaces."
        ),
    ] = "embedded"
    version: Annotated[
        Annotated[str, Meta(min_length=1)] | None,
        Meta(description='engine kubernetes: the version, in quotes: "1.34" or "1.34.3". Default: the newest here.'),
    ] = None
    directory: Annotated[
        Annotated[str, Meta(min_length=1)] | None,
        Meta(
            description="engine kubernetes: the directory of the executables, relative to this file. Default: that of "
            "`ha install kubernetes`, else that of `kube-apiserver` on the PATH."
        ),
    ] = None
    extra_args: Annotated[
        dict[RealComponent, list[str]],
        Meta(description="engine kubernetes: more flags, as `--name=value`. Each replaces our flag of the same name."),
    ] = {}
    etcd_servers: Annotated[
        Literal["all", "one"],
        Meta(
            description="External etcd: the members that an API server uses. all: as kubeadm configures it. one: each "
            "uses one member, in turn, and fails with it. With stacked etcd it always uses the member on its node."
        ),
    ] = "all"

    @property
    def binary(self) -> str | None:
        """The executable that reports the version."""
        return self.directory and f"{self.directory}/kube-apiserver"
