"""Access control: who a client is, and what it may do.

control                             the steps of a request: authenticate, impersonate, authorize, admit
rules                               users, attempts and the rules that match them
rbac, aggregation, standard_roles   roles and bindings
nodes                               what kubelets may do
tokens, pods                        ServiceAccounts: their tokens, and how Pods get one
reviews                             the same decisions as responses, for ``kubectl auth``
"""
