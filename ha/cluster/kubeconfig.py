"""The kubeconfig of a cluster, for kubectl and other Kubernetes clients.

As with kubeadm, it contains the certificates and the key. Some clients read no paths, and a copy works in a Pod.
"""

from __future__ import annotations

from base64 import b64encode
from pathlib import Path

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
        cluster["certificate-authority-data"] = _embed(tls.authority)
        user = {"client-certificate-data": _embed(tls.certificate), "client-key-data": _embed(tls.key)}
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


def _embed(path: str) -> str:
    return b64encode(Path(path).read_bytes()).decode()
