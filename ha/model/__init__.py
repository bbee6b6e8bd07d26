"""A model of Kubernetes, etcd and their load balancer, and the launchers of the real ones. `ha.cluster` deploys it."""
