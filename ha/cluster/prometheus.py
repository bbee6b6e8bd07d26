"""The Prometheus configuration of a cluster."""

from __future__ import annotations

from copy import deepcopy
from typing import Any

import yaml

from ha.cluster.plan import Plan
from ha.cluster.ports import METRICS

_INTERVAL = "5s"
_CONTAINER_METRICS_PATH = "/metrics/resource"


def prometheus_config(plan: Plan) -> str:
    """Return the YAML text. As dashboards expect, a job is a component and an instance is a node."""
    jobs = [
        {"job_name": component, **_tls(plan, port), "static_configs": instances}
        for component, port in METRICS.items()
        if (instances := _instances(plan, component, port))
    ]
    kubelet = next(job for job in jobs if job["job_name"] == "kubelet")
    jobs.append({**deepcopy(kubelet), "job_name": "containers", "metrics_path": _CONTAINER_METRICS_PATH})
    return yaml.safe_dump({"global": {"scrape_interval": _INTERVAL}, "scrape_configs": jobs}, sort_keys=False)


def _tls(plan: Plan, port: int) -> dict[str, Any]:
    tls = plan.certificates.admin.get(port)
    if tls is None:
        return {}
    files = {"ca_file": tls.authority, "cert_file": tls.certificate, "key_file": tls.key}
    return {"scheme": "https", "tls_config": files}


def _instances(plan: Plan, component: str, port: int) -> list[dict[str, Any]]:
    """Return the endpoints of a component. HAProxy has none: it is not configured to export metrics."""
    return [
        {"targets": [f"{node.address}:{port}"], "labels": {"instance": node.name}}
        for node in plan.nodes.values()
        if component in node.components and (component != "load-balancer" or plan.balancer.exports_metrics)
    ]
