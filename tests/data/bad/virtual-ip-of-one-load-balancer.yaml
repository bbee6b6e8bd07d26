apiVersion: ha/v1
kind: Topology
name: bad
nodes: [{role: control-plane, count: 3}, {role: load-balancer, count: 1}]
virtual_ip: {garp_refresh: 2s}
