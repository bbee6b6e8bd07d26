apiVersion: ha/v1
kind: Topology
name: my-cluster
nodes:
- {role: control-plane, count: 1}
- {role: load-balancer, count: 2}
- {role: worker, count: 2}
etcd:
  topology: stacked
timings:
  preset: upstream
load_balancer:
  config: haproxy.cfg
virtual_ip:
  config: keepalived.conf
  peer_configs:
  - keepalived-backup.conf

# Not carried over:
#   haproxy.cfg:9: listen stats
#   keepalived-backup.conf:1: vrrp_script check_haproxy: a built-in check replaces it
#   keepalived.conf:1: vrrp_script check_haproxy: a built-in check replaces it
# Assumed:
#   The API servers are those of backend apiservers (haproxy.cfg:17).
#   load-balancer nodes: 2. They share no machine with a control plane.
#   worker nodes: 2. The files do not count them.
