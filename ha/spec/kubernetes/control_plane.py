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
        Meta(
            description="More flags, as `--name=value`. Each replaces our flag of the same name. A run on the embedded "
            "control plane names those that it does not apply."
        ),
    ] = {}
    etcd_servers: Annotated[
        Literal["all", "one", "every-member"],
        Meta(
            description="The etcd members that an API server uses. all: as with kubeadm, all external members, or the "
            "stacked member on its node. one: each uses one member, in turn, and fails with it. every-member: all "
            "members, also stacked ones, as with Kubespray."
        ),
    ] = "all"

    @property
    def binary(self) -> str | None:
        """The executable that reports the version."""
        return self.directory and f"{self.directory}/kube-apiserver"
