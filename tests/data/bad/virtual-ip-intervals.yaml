apiVersion: ha/v1
kind: Topology
name: bad
nodes: [{role: control-plane, count: 3}, {role: load-balancer, count: 2}]
virtual_ip: {advert_interval: 1ms, garp_refresh: 500ms}
