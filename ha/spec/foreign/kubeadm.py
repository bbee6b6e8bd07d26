"""The Topology that is nearest to a configuration of kubeadm."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

from ha.spec.foreign.fields import child, items, text, valid_name
from ha.spec.parse import API_VERSION, Mapping, Node

NAME = "kubeadm"
API_GROUPS = ("kubeadm.k8s.io",)

_MEMBERS_MAX = 50


def nearest_file(path: Path, documents: Sequence[Node]) -> str:
    """Return a valid Topology. Only a cluster with a `controlPlaneEndpoint` can have several control-plane nodes."""
    cluster = next((one for one in documents if text(one, "kind") == "ClusterConfiguration"), documents[0])
    joins = any(isinstance(child(one, "controlPlane"), Mapping) for one in documents)
    control_planes = 3 if text(cluster, "controlPlaneEndpoint") or joins else 1
    is_external = isinstance(child(cluster, "etcd", "external"), Mapping)
    members = min(len(items(cluster, "etcd", "external", "endpoints")) or 3, _MEMBERS_MAX)
    lines = [
        f"apiVersion: {API_VERSION}",
        "kind: Topology",
        f"name: {valid_name(text(cluster, 'clusterName'), path)}",
        "nodes:  # kubeadm's file does not count the nodes: write your numbers",
        f"  - {{role: control-plane, count: {control_planes}}}",
        "  - {role: worker, count: 2}",
        *([f"  - {{role: etcd, count: {members}}}"] if is_external else []),
        f"etcd: {{topology: {'external' if is_external else 'stacked'}}}",
        "timings: fast",
    ]
    return "\n".join(lines)
