"""The fields and the rules that only Kubernetes has."""
