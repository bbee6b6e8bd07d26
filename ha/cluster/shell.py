"""Sets up kubectl and etcdctl for the commands of ``run`` steps. See `ha.system.protocols.Shell`."""

from __future__ import annotations

import os  # noqa: TID251  (commands run only in the real world)
import shutil
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Protocol

from ha.cluster.kubeconfig import kubeconfig
from ha.cluster.ports import ETCD_CLIENT, ETCD_PEER
from ha.cluster.restores import Restore
from ha.model.etcd.data_directory import DATA_DIRECTORY
from ha.system import StepCall
from ha.system.protocols import Machine
from ha.world import Address, url

if TYPE_CHECKING:
    from ha.cluster.cluster import Cluster

_TOOLS = ("etcdctl", "etcdutl", "kubectl")
_ETCDCTL = """\
#!/bin/sh
for argument; do
  case $argument in
    --endpoints | --endpoints=*) unset ETCDCTL_ENDPOINTS ;;
    --cacert | --cacert=*) unset ETCDCTL_CACERT ;;
    --cert | --cert=*) unset ETCDCTL_CERT ;;
    --key | --key=*) unset ETCDCTL_KEY ;;
  esac
done
exec {executable} "$@"
"""
"""etcdctl rejects a flag whose variable is set as well. Runbooks use flags."""


class _Files(Protocol):
    data_directory: str

    def locate(self, path: str) -> Path: ...


class _Node(Machine, Protocol):
    """`ha.cluster.kubeadm.node.KubeadmNode`, which imports the real world."""

    @property
    def files(self) -> _Files: ...


class Shell:
    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.machines: dict[str, _Node] = {}
        self.new_machine: Callable[[str, Path], _Node] | None = None
        """Takes a node and its disks. None: the nodes are not in namespaces."""
        self.find_private: Callable[[Path, str | None], Path | None] = lambda _path, _node: None
        """See `ha.world.real.confinement.copies.PrivateCopies.find`."""

    def prepare(self, node: str, disks: Path, private: Path, /) -> Mapping[str, str]:
        plan = self._cluster.plan
        self._link_tools(private / "bin")
        env = self._etcd_variables(node, disks)
        if self.new_machine is not None:
            machine = self.machines.setdefault(node, self.new_machine(node, disks))
            if "ETCD_DATA_DIR" in env:
                env["ETCD_DATA_DIR"] = machine.files.data_directory
        if plan.endpoint is not None:
            (private / "kubeconfig").write_text(kubeconfig(plan, "run"), encoding="utf-8")
            env |= {"KUBECONFIG": str(private / "kubeconfig"), "KUBECACHEDIR": str(private / "cache")}
            env["KUBERC"] = "off"  # it is in the hidden ~/.kube
        return env

    def _link_tools(self, directory: Path) -> None:
        """Prefer the tools that came with the programs of the cluster."""
        topology = self._cluster.plan.topology
        places = [topology.etcd.binary and str(Path(topology.etcd.binary).parent), topology.control_plane.directory]
        path = [*filter(None, places), *os.get_exec_path()]  # not joined: a place may contain a colon
        for name in _TOOLS:
            if (found := next(filter(shutil.which, (Path(one, name).absolute() for one in path)), None)) is None:
                continue
            if name == "etcdctl":
                script = _ETCDCTL.format(executable=quote(str(found)))
                (directory / name).write_text(script, encoding="utf-8")
                (directory / name).chmod(0o700)
            else:
                (directory / name).symlink_to(found)

    def _etcd_variables(self, node: str, disks: Path) -> dict[str, str]:
        """The default endpoint is the member of the node, because a snapshot is saved from exactly one."""
        cluster, plan = self._cluster, self._cluster.plan
        tls = plan.certificates.admin.get(ETCD_CLIENT)
        clients = {name: url(plan.members[name], tls) for name in plan.voters if not cluster.is_gone(name)}
        peers = {name: url(Address(plan.addresses[name], ETCD_PEER), tls) for name in plan.members}
        env = {
            "ETCDCTL_ENDPOINTS": url(plan.members[node], tls) if node in peers else ",".join(clients.values()),
            "ETCD_ENDPOINTS": ",".join(clients.values()),
            "ETCD_INITIAL_CLUSTER": ",".join(f"{name}={peer}" for name, peer in peers.items()),
            "ETCD_INITIAL_CLUSTER_TOKEN": plan.cluster_token,
        }
        if tls is not None:
            env |= {"ETCDCTL_CACERT": tls.authority, "ETCDCTL_CERT": tls.certificate, "ETCDCTL_KEY": tls.key}
        if node in peers:
            env |= {"ETCD_DATA_DIR": str(disks / "etcd" / DATA_DIRECTORY), "ETCD_PEER_URL": peers[node]}
        return env

    def find_file(self, path: Path, nodes: Sequence[str]) -> Path:
        """Return where the file is that commands see at `path`: on a node that is on, in a copy, or on the host."""
        for node in filter(self._cluster.is_on, nodes):
            with suppress(ValueError):  # it is no path of the node
                file = self.machines[node].files.locate(str(path)) if node in self.machines else None
                if file and file.is_file() and file.stat().st_size:  # a file of the host is mounted on an empty one
                    return file
        viewers = [*filter(self._cluster.is_on, nodes), None]
        copies = [file for node in viewers if (file := self.find_private(path, node))]
        if not copies:
            return path
        return next(filter(Path.is_file, copies), copies[0])  # the host's file must not replace a deleted one

    def expect_restore(self, call: StepCall, file: Path, earlier: object) -> Restore:
        if isinstance(earlier, Restore) and earlier.extend(call, file):
            return earlier
        return Restore(self._cluster, call, file)
