# Three control planes, and two replicas of a kopf operator. `pytest test_failover.py` takes them through a failover.
apiVersion: ha/v1
kind: Topology
name: greeter
nodes:
  - {role: control-plane, count: 3}
  - {role: worker, count: 2}
manifests: [manifests]
programs:
  - name: greeter
    count: 2
    command:
      - kopf
      - run
      - "{here}/greeter.py"
      - --all-namespaces
      - --peering=greeter
      - "--priority={index}" # the live replica with the highest priority is active
      - "--liveness=http://{address}:8080/healthz"
    env: {POD_ID: "{node}"} # its name among its peers
    ready: {http: 8080/healthz}
