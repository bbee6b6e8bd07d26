# SECRET
apiVersion: kind.x-k8s.io/v1alpha4
kind: Cluster
containerdConfigPatches:
  - password = "SECRET"
nodes:
  - role: control-plane
    image: SECRET
    labels: {token: SECRET}
    extraMounts: [{hostPath: /SECRET, containerPath: /SECRET}]
    kubeadmConfigPatches:
      - |
        kind: ClusterConfiguration
        apiServer: {extraArgs: {oidc-client-id: SECRET}}
