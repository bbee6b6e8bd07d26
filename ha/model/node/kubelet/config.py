"""The kubelet's configuration."""

from __future__ import annotations

from typing import Any, Literal

import msgspec

from ha.world import Credentials


class Daemon(msgspec.Struct, frozen=True):
    """A component that a DaemonSet runs. Its configuration stays on the node, so that no Pod can change it."""

    process: str
    program: str
    config: str


class Config(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """Times are seconds. Defaults are upstream's (KubeletConfiguration v1beta1)."""

    node_name: str
    api_server: str | None = None
    """``ip:port``. None: a standalone kubelet, which runs static pods only."""
    static_pods: list[dict[str, Any]] = []
    """Pod manifests."""
    probe_tls: dict[int, Credentials] = {}
    """For the probes of static pods, by port. Other ports are probed without TLS."""
    images: dict[str, str] = {}
    """Image to program, for all pods. `ha.model.node.images` declares the other images."""
    static_pod_images: dict[str, str] = {}
    """Image to program, for static pods only. Some of these programs execute any file that their configuration names,
    so pods from the API must not use them."""
    daemons: dict[str, Daemon] = {}
    """By image, for pods in the namespace kube-system only."""
    stand_ins: bool = False
    """Whether `ha.model.node.stand_in` runs in place of an unknown image."""
    run_commands: bool = True
    """Whether containers may run commands of this machine. False: other users of the machine can create pods."""
    labels: dict[str, str] = {}
    taints: list[dict[str, Any]] = []
    unschedulable: bool = False
    cloud_provider: Literal["", "external"] = ""
    """external: the node stays tainted until a cloud-controller-manager has initialized it."""
    cpu: str | None = None
    memory: str | None = None
    """Reported capacities, as Kubernetes quantities. None: the capacity of the machine."""
    max_pods: int = 110
    port: int = 10250
    tls: Credentials | None = None
    """For its port and for the API server. None: no TLS."""
    node_lease_duration_s: float = 40.0
    node_lease_renew_s: float = 10.0
    node_status_update_s: float = 10.0
    node_status_report_s: float = 300.0
    container_backoff_s: float = 10.0
    container_backoff_max_s: float = 300.0
    client_timeout_s: float = 2.0
    read_idle_s: float | None = None
    """See `kube.http2`. None: HTTP/1.1. A heartbeat then times out sooner, and its failure ends the watches."""
