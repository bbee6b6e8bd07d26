"""The state file of a Kubernetes cluster that keeps running."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from msgspec import field

from ha.cluster.ports import ETCD_CLIENT
from ha.system.state import SystemState
from ha.world import Credentials, url


class ClusterState(SystemState, frozen=True, kw_only=True):
    """The content of ``cluster.json`` while a Kubernetes cluster is up."""

    etcd: str
    engine: str
    timings: str
    endpoint: str | None
    """The control-plane endpoint. A store alone has neither this nor `kubeconfig`."""
    kubeconfig: str | None
    members: dict[str, str]
    api_servers: dict[str, str]
    balancer_stats: str | None
    tls: dict[int, Credentials] = field(default_factory=dict)
    """The credentials of the administrator, for each port with TLS."""
    learners: list[str] = field(default_factory=list)
    """The members that were added as learners, and are not promoted yet."""
    removed: list[str] = field(default_factory=list)
    """The nodes that steps have removed from the cluster."""

    def etcdctl_environment(self) -> dict[str, str]:
        """Return the variables with which etcdctl reaches the members."""
        tls = self.tls.get(ETCD_CLIENT)
        variables = {"ETCDCTL_ENDPOINTS": ",".join(url(address, tls) for address in self.members.values())}
        if tls is not None:
            variables |= {"ETCDCTL_CACERT": tls.authority, "ETCDCTL_CERT": tls.certificate, "ETCDCTL_KEY": tls.key}
        return variables

    def environment(self) -> dict[str, str]:
        return ({} if self.kubeconfig is None else {"KUBECONFIG": self.kubeconfig}) | self.etcdctl_environment()

    def access(self) -> Iterator[str]:
        if self.kubeconfig is not None and ":" in self.kubeconfig:  # KUBECONFIG is a list
            yield f"kubectl --kubeconfig {shlex.quote(self.kubeconfig)} get nodes"
        elif self.kubeconfig is not None:
            yield from (f"export KUBECONFIG={shlex.quote(self.kubeconfig)}", "kubectl get nodes")
        yield from (f"export {variable}={shlex.quote(value)}" for variable, value in self.etcdctl_environment().items())
        yield "etcdctl endpoint status -w table"
