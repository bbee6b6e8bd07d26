"""The engines of a cluster, by the names in `ha.spec.kubernetes`. A real engine overrides what differs from ours."""

from __future__ import annotations

from ha.cluster.engines.balancer import Balancer, Haproxy
from ha.cluster.engines.control_plane import ControlPlane
from ha.cluster.engines.kubernetes import Kubernetes
from ha.cluster.engines.store import RealEtcd, Store

STORES = {"pysyncobj": Store(), "pysyncobj-stock": Store(), "etcd": RealEtcd()}
BALANCERS = {"embedded": Balancer(), "haproxy": Haproxy()}
CONTROL_PLANES = {"embedded": ControlPlane(), "kubernetes": Kubernetes()}
