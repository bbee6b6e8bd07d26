"""The workloads of Kubernetes. Clients of the API go through the load balancer, clients of etcd use its members.

drivers       builds the driver of a workload; each type has a module, and a row in `ha.spec.workload_kinds`
pods          deploys Pods and waits for them
context       what every workload gets, and helpers to run clients
clients       clients of the API and of etcd members
kept          clients of the API that keep their connection
configmaps    operations of API clients as requests, and their responses as outcomes
store_calls   the same for clients of etcd
store_driver  runs clients of etcd with a generator of requests for each
watchers      watches of etcd and of the API that resume after every interruption
"""
