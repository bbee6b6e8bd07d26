"""Turns a topology into a running cluster in a `ha.world.World`, as kubeadm does on machines.

plan, manifests, ports   nodes, addresses, static pods, configurations: pure
engines                  the programs that play each part, embedded or real
cluster                  boots the nodes, waits until they are ready, switches them off
view                     queries the running components, for example for the current leader
observer                 watches a cluster from outside and records every change as an event
kubeconfig, prometheus   the configuration files for kubectl and Prometheus
"""

from ha.aliases import aliases

__getattr__ = aliases(  # on demand: the plan imports every component, which takes long
    __name__,
    {
        "ha.cluster.cluster": ["Cluster", "NotReadyError"],
        "ha.cluster.observer": ["Observer"],
        "ha.cluster.plan": ["NodePlan", "Plan"],
        "ha.cluster.view": ["NoLeaderSeenError", "View"],
    },
)
