"""What runs on every node: the kubelet, its container runtime, kube-proxy, and two small programs for containers."""
