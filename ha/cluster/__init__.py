"""Kubernetes as a system under test: turns a topology into a running cluster, as kubeadm does on machines.

system, cluster          the `System` and the `Running` of `ha.system`
plan, manifests, ports   nodes, addresses, static pods, configurations: pure
engines                  the programs that play each part, embedded or real
view                     queries the running components, for example for the current leader
observer, pod_runs       watch a cluster from outside and record every change as an event
workloads                the clients
final, invariants        the inspection after recovery, and the checkers
keep, cluster_state      what ``ha up`` adds for Kubernetes
kubeconfig, prometheus   the configuration files for kubectl and Prometheus
"""
