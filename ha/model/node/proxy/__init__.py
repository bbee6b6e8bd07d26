"""kube-proxy: forwards connections to Services on every node.

It watches Services and EndpointSlices. Upstream programs the kernel; this one relays the connections itself, for node
ports and for load-balancer ingress addresses that are the node's own. In the real world it also listens on the cluster
IPs. The nodes share one loopback device, so the proxy of any node may accept a connection to a cluster IP.

    table       Services and EndpointSlices to forwarding table: pure
    forwarder   listens, relays, and keeps session affinity
    dns         resolves the names of Services
    proxy       follows the API; serves /healthz, /metrics and /table
"""

from __future__ import annotations

from ha.model.node.proxy.proxy import Config, serve

__all__ = ["Config", "serve"]
