"""Turns a topology into a running cluster in a `ha.world.World`, as kubeadm does on machines.

plan, manifests, ports   nodes, addresses, static pods, configurations: pure
cluster                  boots the nodes, waits until they are ready, switches them off
view                     queries the running components, for example for the current leader
observer                 watches a cluster from outside and records every change as an event
kubeconfig, prometheus   the configuration files for kubectl and Prometheus
"""

from pkgutil import resolve_name

_MODULES = {
    "Cluster": "cluster",
    "NotReadyError": "cluster",
    "Observer": "observer",
    "NodePlan": "plan",
    "Plan": "plan",
    "NoLeaderSeenError": "view",
    "View": "view",
}


def __getattr__(name: str) -> object:
    """Import an export of the first release on demand: the plan imports every component, which takes long."""
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return resolve_name(f"{__name__}.{_MODULES[name]}:{name}")
