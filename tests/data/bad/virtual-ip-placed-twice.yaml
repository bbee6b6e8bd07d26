apiVersion: ha/v1
kind: Topology
name: bad
nodes: [{role: control-plane, count: 3}, {role: load-balancer, count: 2}]
load_balancer: {placement: control-planes}
