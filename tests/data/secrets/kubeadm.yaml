# SECRET
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
bootstrapTokens: [{token: SECRET, description: SECRET}]
certificateKey: SECRET
nodeRegistration:
  kubeletExtraArgs: [{name: provider-id, value: SECRET}]
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
clusterName: SECRET
controlPlaneEndpoint: SECRET:6443
apiServer:
  certSANs: [SECRET]
  extraArgs:
    - {name: oidc-client-id, value: SECRET}
    - {name: token=SECRET}
    - {name: request-timeout, value: 30s}
  extraEnvs: [{name: HTTPS_PROXY, value: "https://me:SECRET@proxy.invalid"}]
etcd:
  local:
    extraArgs: {initial-cluster-token: SECRET, auto-compaction-mode: periodic}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {token: SECRET}}
---
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
staticPodURLHeader: {Authorization: [SECRET]}
