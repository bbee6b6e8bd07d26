"""Kubernetes as a system under test: turns a topology into a running cluster, as kubeadm does on machines.

system, cluster          the `System` and the `Running` of `ha.system`
plan, manifests, ports   nodes, addresses, static pods, configurations: pure
engines                  the programs that play each part, embedded or real
view                     queries the running components, for example for the current leader
observer, pod_runs       watch a cluster from outside and record every change as an event
workloads                the clients
final, invariants        the inspection after recovery, and the checkers
monitors, hiccups, small_buffers, rigs   the `internals` of a simulation
keep, cluster_state      what ``ha up`` adds for Kubernetes
kubeconfig, prometheus   the configuration files for kubectl and Prometheus
"""

from ha.aliases import aliases

__getattr__ = aliases(  # on demand: the plan imports every component, which takes long
    __name__,
    {
        "ha.cluster.cluster": ["Cluster"],
        "ha.cluster.observer": ["Observer"],
        "ha.cluster.plan": ["Plan"],
        "ha.cluster.view": ["View"],
        "ha.system": ["NodePlan", "NoLeaderSeenError", "NotReadyError"],
    },
)
