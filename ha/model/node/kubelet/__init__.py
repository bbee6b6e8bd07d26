"""The kubelet: runs the pods of one node and reports the node and its pods to the API.

Apart from the load balancer, it is the only program that a machine starts at boot. The control plane runs as its
static pods.

    kubelet         which pods run here                 registration    the Node object and its status
    worker          runs one pod                        heartbeat       the node's Lease
    probes          readiness, liveness, startup        status_manager  reports pod statuses
    status, pods    rules and manifests: pure           mirror          static pods as seen in the API
    streaming       logs and commands                   usage           CPU time and memory of containers
    inputs          what containers get from the API    volumes         the PersistentVolumes of the node

Containers are the job of `ha.model.node.runtime`.
"""

from __future__ import annotations

from ha.model.node.kubelet.config import Config
from ha.model.node.kubelet.kubelet import serve

__all__ = ["Config", "serve"]
