"""The state file of a cluster that keeps running. Commands such as ``ha status`` read it to find the cluster."""

from __future__ import annotations

import msgspec

from ha.cluster.ports import ETCD_CLIENT
from ha.history.result import NodeRecord
from ha.spec import Topology
from ha.world import Credentials, url


class ClusterState(msgspec.Struct, frozen=True, kw_only=True):
    """The content of ``cluster.json`` while a cluster is up. `pid`: the process that keeps it."""

    name: str
    pid: int
    pid_started: str
    """The start time of that process, which detects a reused pid."""
    topology: str
    etcd: str
    engine: str
    timings: str
    endpoint: str | None
    """The control-plane endpoint. A store alone has neither this nor `kubeconfig`."""
    kubeconfig: str | None
    directory: str
    ready_s: float
    nodes: list[NodeRecord]
    members: dict[str, str]
    api_servers: dict[str, str]
    balancer_stats: str | None
    chaos: str
    """The address for manual faults: see `ha.experiment.manual_faults`."""
    token: str = ""
    """The secret that authorizes manual faults."""
    page: str
    """The address of the live view, with the token that its faults need."""
    shape: Topology
    tls: dict[int, Credentials] = {}
    """The credentials of the administrator, for each port with TLS."""

    def etcdctl_environment(self) -> dict[str, str]:
        """Return the variables with which etcdctl reaches the members."""
        tls = self.tls.get(ETCD_CLIENT)
        variables = {"ETCDCTL_ENDPOINTS": ",".join(url(address, tls) for address in self.members.values())}
        if tls is not None:
            variables |= {"ETCDCTL_CACERT": tls.authority, "ETCDCTL_CERT": tls.certificate, "ETCDCTL_KEY": tls.key}
        return variables
