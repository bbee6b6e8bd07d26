"""The cloud provider "ha": the machines of a topology.

It has the address and the zone of each machine. It cannot see whether a machine has power, so it never reports a Node
as shut down. It has no load balancers. Clients connect to the machines themselves, where kube-proxy listens on the port
of the Service, as with ServiceLB of K3s. So two Services cannot use the same port.
"""

from __future__ import annotations

import msgspec

from ha.model.controlplane.manager import Context, Controller


class Machine(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """`zone` is a failure domain within the region."""

    address: str
    zone: str


class Cloud(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """The machines of one cluster by name. A Node has the name of its machine."""

    cluster: str
    region: str
    machines: dict[str, Machine]

    def provider_id(self, name: str) -> str:
        """Return the permanent identity of a machine, such as ``ha://stacked-3/worker-1``."""
        return f"ha://{self.cluster}/{name}"


class CloudController(Controller):
    def __init__(self, context: Context, cloud: Cloud) -> None:
        super().__init__(context)
        self._cloud = cloud
