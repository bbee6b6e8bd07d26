# Repeat this run with the files in inputs/: ha run repeat.yaml
apiVersion: ha/v1
kind: Scenario
name: lose-front-on-my-cluster
world: sim
seed: 1
topology:
  name: my-cluster
  nodes:
    - {role: control-plane}
    - {role: load-balancer, count: 2}
    - {role: worker, count: 2}
  load_balancer:
    config: |
      global
          log /dev/log local0
      defaults
          mode tcp
          retries 2
          timeout connect 3s
          timeout client 40s
          timeout server 40s
      listen stats
          bind 127.0.0.1:9000
          mode http
          stats enable
          stats auth hidden
      frontend apiserver
          bind *:6443
          default_backend apiservers
      backend apiservers
          option httpchk GET /readyz
          http-check expect status 200
          balance leastconn
          default-server check check-ssl verify none inter 700ms fall 4 rise 1 on-marked-down shutdown-sessions
          server cp1 192.0.2.11:6443
  virtual_ip:
    config: |
      vrrp_script check_haproxy {
          script "killall -0 haproxy"
          interval 2
          weight -30
          fall 3
          rise 1
      }
      vrrp_instance kube_api {
          state MASTER
          interface eth0
          virtual_router_id 51
          priority 120
          advert_int 2
          authentication {
              auth_type PASS
              auth_pass hidden
          }
          virtual_ipaddress {
              192.0.2.10
          }
          track_script {
              check_haproxy
          }
      }
    peer_configs:
      - |
        vrrp_script check_haproxy {
            script "killall -0 haproxy"
            interval 2
            weight -30
            fall 3
            rise 1
        }
        vrrp_instance kube_api {
            state BACKUP
            interface eth0
            virtual_router_id 51
            priority 100
            advert_int 2
            authentication {
                auth_type PASS
                auth_pass hidden
            }
            virtual_ipaddress {
                192.0.2.10
            }
            track_script {
                check_haproxy
            }
        }
experiment:
  name: lose-front
  claim: The virtual IP moves.
  topologies: [my-cluster.yaml]
  duration: 14s
  workloads:
    - {type: create, clients: 1, rate: 2}
  faults:
    - {fault: kill, target: load-balancer-1, at: 2s, for: 9s}
