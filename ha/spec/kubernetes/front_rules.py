"""Rules for the front of a cluster: its load balancers and its virtual IP."""

from __future__ import annotations

from ha.spec.durations import format_duration
from ha.spec.kubernetes.engine_fields import VirtualIp
from ha.spec.model import Experiment, Topology
from ha.spec.problems import Report

_ADVERT_S = (0.01, 40.95)
"""VRRP 3 sends the interval in centiseconds, in 12 bits."""


def topology(spec: Topology, report: Report) -> None:
    placement, balancers = spec.load_balancer.placement, spec.count("load-balancer")
    if placement != "dedicated" and balancers:
        allowed = "dedicated, or no nodes of role load-balancer"
        report("load_balancer.placement", f"{placement} needs no machine for a load balancer", allowed=allowed)
    elif placement != "dedicated" and spec.store_alone:
        report("load_balancer.placement", f"{spec.name!r} has no control plane", allowed="dedicated")
    elif placement == "each-node" and not spec.count("worker"):
        allowed = "nodes of role worker, or another placement"
        report("load_balancer.placement", "only workers run a load balancer, and there is none", allowed=allowed)
    if spec.load_balancer.config is not None and not balancers:
        allowed = "a node of role load-balancer, or no config"
        report("load_balancer.config", f"{spec.name!r} has no machine for a load balancer", allowed=allowed)
    if spec.virtual_ip != VirtualIp():
        _virtual_ip(spec, report)


def _virtual_ip(spec: Topology, report: Report) -> None:
    balancers, peers = spec.count("load-balancer"), len(spec.virtual_ip.peer_configs)
    if balancers < 2:
        message = f"it configures VRRP between load balancers, and {spec.name!r} has {balancers}"
        report("virtual_ip", message, allowed="two or more nodes of role load-balancer, or no virtual_ip")
    elif spec.virtual_ip.engine == "keepalived" and spec.network != "namespaces":
        report("network", "keepalived needs a network device on each node", allowed="namespaces")
    interval_s, refresh_s = spec.virtual_ip.advert_interval_s, spec.virtual_ip.garp_refresh_s
    if interval_s is not None and not _ADVERT_S[0] <= interval_s <= _ADVERT_S[1]:
        report("virtual_ip.advert_interval", f"found {format_duration(interval_s)}", allowed="10ms to 40.95s")
    if refresh_s % 1 or refresh_s > 3600:
        report("virtual_ip.garp_refresh", f"found {format_duration(refresh_s)}", allowed="whole seconds up to 1h")
    if spec.virtual_ip.config is not None and (interval_s is not None or refresh_s != VirtualIp().garp_refresh_s):
        report(
            "virtual_ip.config", "the file sets the intervals", allowed="config, or advert_interval and garp_refresh"
        )
    if peers and (spec.virtual_ip.config is None or peers != balancers - 1):
        allowed = "config for the first load balancer, and one file here for each other one"
        report("virtual_ip.peer_configs", f"found {peers} for {balancers} load balancers", allowed=allowed)


def combination(spec: Topology, experiment: Experiment, report: Report) -> None:
    if experiment.expect.split_brain is not None and not spec.has_virtual_ip:
        message = f"topology {spec.name!r} has no virtual IP"
        report("expect.split_brain", message, allowed="topologies with one, such as stacked-3-vip")
