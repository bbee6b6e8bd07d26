"""The manifests of the static pods, which ``kubeadm init`` writes to /etc/kubernetes/manifests.

kube-proxy is a DaemonSet, as with kubeadm. The API servers create it.

The image of a container selects its program, and the variable HA_CONFIG holds the configuration. Only static pods may
use these images, because the programs run outside of a container: ``ha/etcd-binary`` executes any file that its
configuration names. `ha.node.images` declares the images for all Pods.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

import msgspec

import ha
from ha.cluster.ports import API_SERVER, ETCD_PEER, KUBE_PROXY
from ha.controlplane import apiserver, cloud_controller_manager, controller_manager, scheduler
from ha.etcd import member, peer_relay, real_etcd
from ha.node import proxy
from ha.node.kubelet.config import Daemon
from ha.node.kubelet.pods import CONFIG_VARIABLE
from ha.world import Address

if TYPE_CHECKING:
    from ha.cluster.plan import Plan


def _images(programs: Mapping[str, str]) -> dict[str, str]:
    return {f"ha/{name}:{ha.__version__}": program for name, program in programs.items()}


POD_IMAGES = _images({"serve-hostname": "ha.node.serve_hostname:serve"})
"""Image to program, for all Pods."""
STATIC_POD_IMAGES = _images(
    {
        "cloud-controller-manager": "ha.controlplane.cloud_controller_manager:serve",
        "etcd": "ha.etcd.member:serve",
        "etcd-binary": "ha.etcd.real_etcd:serve",
        "etcd-relay": "ha.etcd.peer_relay:serve",
        "kube-apiserver": "ha.controlplane.apiserver:serve",
        "kube-controller-manager": "ha.controlplane.controller_manager:serve",
        "kube-scheduler": "ha.controlplane.scheduler:serve",
    }
)
"""Image to program, for the cluster's static pods only."""
_PROXY_IMAGE = f"ha/kube-proxy:{ha.__version__}"
IMAGES = {**POD_IMAGES, **STATIC_POD_IMAGES, _PROXY_IMAGE: "ha.node.proxy:serve"}
_PROXY_LABELS = {"k8s-app": "kube-proxy"}
_PROXY_DAEMON_SET = {
    "metadata": {"name": "kube-proxy", "labels": _PROXY_LABELS},
    "spec": {
        "selector": {"matchLabels": _PROXY_LABELS},
        "template": {
            "metadata": {"labels": _PROXY_LABELS},
            "spec": {
                "automountServiceAccountToken": False,
                "containers": [{"name": "kube-proxy", "image": _PROXY_IMAGE}],
                "hostNetwork": True,
                "nodeSelector": {"kubernetes.io/os": "linux"},
                "priorityClassName": "system-node-critical",
                "tolerations": [{"operator": "Exists"}],
            },
        },
    },
}


_REQUESTS = {
    "etcd": {"cpu": "100m", "memory": "100Mi"},
    "kube-apiserver": {"cpu": "250m"},
    "kube-controller-manager": {"cpu": "200m"},
    "kube-scheduler": {"cpu": "100m"},
}
"""The resources that kubeadm requests. It requests none for the other components."""


def static_pods(plan: Plan, node: str, addresses: Mapping[str, str], cluster_token: str) -> list[dict[str, Any]]:
    """The static pods of a node. `addresses` are those of all nodes."""
    pods = []
    if node in plan.members:
        pods.append(_etcd(plan, node, addresses, cluster_token))
    if node in plan.relayed_members:
        relay = peer_relay.Config(port=ETCD_PEER, member=str(plan.relayed_members[node]))
        pods.append(_pod("etcd-relay", relay))
    if node in plan.api_servers:
        pods += [
            _pod("kube-apiserver", _api_server(plan, node)),
            _pod("kube-controller-manager", _controller_manager(plan, node)),
            _pod("kube-scheduler", scheduler.Config(**_candidate(plan, node, "kube-scheduler"))),
            _pod("cloud-controller-manager", _cloud_controller_manager(plan, node, addresses)),
        ]
    return pods


def daemons(plan: Plan, node: str) -> dict[str, Daemon]:
    """What the DaemonSets run on a node, by image."""
    config = msgspec.json.encode(_proxy(plan, node)).decode()
    return {_PROXY_IMAGE: Daemon("kube-proxy", IMAGES[_PROXY_IMAGE], config)}


def _etcd(plan: Plan, node: str, addresses: Mapping[str, str], cluster_token: str) -> dict[str, Any]:
    etcd, timings = plan.topology.etcd, plan.topology.timings
    common: dict[str, Any] = {
        "name": node,
        "members": {name: str(Address(addresses[name], ETCD_PEER)) for name in plan.members},
        "cluster_token": cluster_token,
        "tls": plan.certificates.of(node, "etcd"),
        "heartbeat_s": timings.etcd_heartbeat,
        "election_s": timings.etcd_election,
    }
    client_urls = {name: str(address) for name, address in plan.members.items()}
    if etcd.engine == "etcd":
        assert etcd.binary is not None, "the executable is located before the cluster is planned"
        real = real_etcd.Config(
            **common,
            binary=etcd.binary,
            client_url=client_urls[node],
            listen_peer=str(plan.relayed_members[node]) if node in plan.relayed_members else None,
            snapshot_count=etcd.snapshot_count,
            disk_faults=plan.disk_faults,
        )
        return _pod("etcd", real, image="etcd-binary")
    ours = member.Config(
        **common, client_urls=client_urls, engine=etcd.engine, reads=etcd.reads, snapshot_every=etcd.snapshot_count
    )
    return _pod("etcd", ours)


def _api_server(plan: Plan, node: str) -> apiserver.Config:
    endpoints = list(plan.members.values())
    if plan.topology.etcd.topology == "stacked":
        endpoints = [plan.members[node]]
    else:  # each API server prefers another member, to spread the load
        first = list(plan.api_servers).index(node) % len(endpoints)
        endpoints = endpoints[first:] + endpoints[:first]
    tls = plan.certificates.of(node, "kube-apiserver")
    return apiserver.Config(
        name=node,
        etcd=[str(address) for address in endpoints],
        port=API_SERVER,
        secure=tls is not None,
        tls=tls,
        etcd_tls=plan.certificates.of(node, "kube-apiserver-etcd-client"),
        endpoint=str(plan.endpoint),
        daemon_sets=[_PROXY_DAEMON_SET],
        store_request_timeout_s=plan.topology.timings.store_request_timeout,
        pod_eviction_toleration_s=plan.topology.timings.pod_eviction_toleration,
    )


def _candidate(plan: Plan, node: str, component: str) -> dict[str, Any]:
    """The settings that all components with leader election have."""
    timings = plan.topology.timings
    return {
        "name": node,
        "api_server": str(plan.api_servers[node]),
        "tls": plan.certificates.of(node, component),
        "lease_duration_s": timings.lease_duration,
        "lease_renew_deadline_s": timings.lease_renew_deadline,
        "lease_retry_period_s": timings.lease_retry_period,
        "client_timeout_s": timings.client_timeout,
    }


def _controller_manager(plan: Plan, node: str) -> controller_manager.Config:
    timings = plan.topology.timings
    return controller_manager.Config(
        **_candidate(plan, node, "kube-controller-manager"),
        root_ca=plan.certificates.root_ca,
        node_monitor_period_s=timings.node_monitor_period,
        node_monitor_grace_s=timings.node_monitor_grace,
        node_eviction_rate_per_s=1 / timings.node_eviction_period,
        job_backoff_s=timings.container_backoff,
        pod_eviction_toleration_s=timings.pod_eviction_toleration,
    )


def _cloud_controller_manager(plan: Plan, node: str, addresses: Mapping[str, str]) -> cloud_controller_manager.Config:
    machines = {  # all in one zone, because they fail together
        name: cloud_controller_manager.Machine(address=address, zone="local-a") for name, address in addresses.items()
    }
    cloud = cloud_controller_manager.Cloud(cluster=plan.topology.name, region="local", machines=machines)
    return cloud_controller_manager.Config(**_candidate(plan, node, "cloud-controller-manager"), cloud=cloud)


def _proxy(plan: Plan, node: str) -> proxy.Config:
    timings = plan.topology.timings
    return proxy.Config(
        node_name=node,
        api_server=str(plan.endpoint),
        tls=plan.certificates.of(node, "kube-proxy"),
        health_port=KUBE_PROXY,
        min_sync_period_s=timings.proxy_min_sync,
        client_timeout_s=timings.client_timeout,
    )


def _pod(name: str, config: msgspec.Struct, *, image: str | None = None) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": name,
            "namespace": "kube-system",
            "labels": {"component": name, "tier": "control-plane"},
        },
        "spec": {
            "hostNetwork": True,
            "priorityClassName": "system-node-critical",
            "containers": [
                {
                    "name": name,
                    "image": f"ha/{image or name}:{ha.__version__}",
                    "env": [{"name": CONFIG_VARIABLE, "value": msgspec.json.encode(config).decode()}],
                    **({"resources": {"requests": _REQUESTS[name]}} if name in _REQUESTS else {}),
                }
            ],
        },
    }
