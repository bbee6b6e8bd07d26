"""The kubeconfig of a cluster, for kubectl and other Kubernetes clients."""

from __future__ import annotations

import yaml

from ha.cluster.plan import Plan
from ha.world import url


def kubeconfig(plan: Plan, name: str) -> str:
    """Return the YAML text. The cluster must have a control plane; the server is its endpoint."""
    assert plan.endpoint is not None, "a cluster without a control plane has no kubeconfig"
    context = f"ha-{name}"
    tls = plan.certificates.admin.get(plan.endpoint.port)
    cluster, user = {"server": url(plan.endpoint, tls)}, {}
    if tls is not None:
        cluster["certificate-authority"] = tls.authority
        user = {"client-certificate": tls.certificate, "client-key": tls.key}
    return yaml.safe_dump(
        {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": context, "cluster": cluster}],
            "users": [{"name": context, "user": user}],
            "contexts": [{"name": context, "context": {"cluster": context, "user": context}}],
            "current-context": context,
        },
        sort_keys=False,
    )
