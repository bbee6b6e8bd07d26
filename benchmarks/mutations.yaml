apiVersion: ha/v1
kind: Benchmark
name: mutations
question: How many generated bugs does the search find, and which branches does it reach?
measure: mutations
topology: stacked-3
rounds: 1
seed: 7351
count: 100
within: 30s  # processor time
found_at_least: 85
equivalent:
  "raft/reconfiguration.py:ChangeQueue._check_progress:bound:1": "moves the threshold for a learner's promotion by at most one entry"
  "etcd/service.py:EtcdService.run:drop:2": "the task that follows the leadership does the same at once"
  "controlplane/apiserver/cache.py:ResourceCache._append:bound:2": "moves a memory limit by one byte"
  "controlplane/apiserver/store.py:LeasePool.get:bound:2": "one more key shares a lease"
  "controlplane/candidate.py:run_candidate:drop:1": "only metrics"
  "kube/election.py:LeaderElector.run:drop:7": "the process exits right afterwards"
  "controlplane/candidate.py:run_candidate:drop:9": "only Kubernetes Events, whose queue is bounded"
  "kube/election.py:LeaderElector._acquire_or_renew:bound:1": "differs only at an exact instant"
  "controlplane/candidate.py:run_candidate:drop:2": "only a metric"
  "balancer/balancer.py:_Balancer._dial:drop:1": "only a statistics counter"
  "controlplane/candidate.py:run_candidate:drop:4": "only metrics"
  "balancer/balancer.py:_Balancer._try_all:drop:1": "only a statistics counter"
  "balancer/balancer.py:_Balancer._redispatch:drop:3": "only a statistics counter"
  "controlplane/candidate.py:_serve_health:drop:1": "only a checkpoint; reading the request and sending the response yield too"
  "balancer/balancer.py:_Balancer._record:drop:2": "only a statistics counter"
  "etcd/lessor.py:Lessor.restored:drop:1": "the task that follows the leadership demotes the lessor too"
  "raft/transport.py:PeerTransport._read_pongs:negate:2": "only the metric of round trips"
  "balancer/balancer.py:_Balancer._try_backends:drop:1": "only a statistics counter"
  "kube/election.py:LeaderElector.run:drop:6": "never runs: every component leads until it is cancelled"
