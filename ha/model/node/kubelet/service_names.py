"""How containers find Services: by DNS (`ha.model.node.proxy.dns`), and by environment variables.

The variables are set once, when the container starts, as upstream. A simulation runs no commands, and sets no
such variables.
"""

from __future__ import annotations

from collections.abc import Iterable

import trio

from ha.model.kube.client import KubeClient
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import SERVICE, Object
from ha.model.kube.meta import object_key
from ha.model.node.kubelet.inputs import host_name
from ha.world import Host


class ServiceNames:
    def __init__(self, client: KubeClient, *, host: Host, sync_timeout_s: float, watch_s: float) -> None:
        """`sync_timeout_s`: how long the first container waits for the list of Services."""
        self._host, self._sync_timeout_s = host, sync_timeout_s
        self._services = Informer(client, SERVICE, host=host, watch_s=watch_s)
        self._needed = trio.Event()

    async def run(self) -> None:
        """Watch the Services once a container needs them. Static pods do not need them."""
        await self._needed.wait()
        await self._services.run()

    async def environment(self, pod: Object) -> dict[str, str]:
        """The variables of the Services in a pod's namespace, and of the API server."""
        if self._host.shared_subnet:
            self._needed.set()
            with trio.move_on_after(self._sync_timeout_s):
                await self._services.synced.wait()
        visible = pod["metadata"]["namespace"] if pod["spec"].get("enableServiceLinks", True) else ""
        return service_variables(
            service
            for (namespace, name), service in sorted(self._services.objects.items())
            if namespace == visible or (namespace, name) == ("default", "kubernetes")
        )


def resolver_files(pod: Object, pod_ip: str, node_ip: str) -> dict[str, str]:
    """Return the resolver files of a pod, by path. The pod uses its node as the DNS server."""
    spec, name = pod["spec"], host_name(pod)
    domain = f"{pod['metadata']['namespace']}.svc.cluster.local"
    full_name = [f"{name}.{spec['subdomain']}.{domain}"] if spec.get("subdomain") else []
    hosts = [["127.0.0.1", "localhost"], [pod_ip, *full_name, name]]
    hosts += [[alias["ip"], *alias.get("hostnames", [])] for alias in spec.get("hostAliases") or []]
    policy, config = spec.get("dnsPolicy", "ClusterFirst"), spec.get("dnsConfig") or {}
    servers, searches, options = [node_ip], [domain, "svc.cluster.local", "cluster.local"], {"ndots": "5"}
    if policy in ("Default", "None") or (policy == "ClusterFirst" and spec.get("hostNetwork")):
        servers, searches, options = [], [], {}
    options |= {option["name"]: option.get("value") for option in config.get("options", [])}
    resolver = [
        ["search", *searches, *config.get("searches", [])],
        ["options", *(f"{option}:{value}" if value else option for option, value in options.items())],
        *(["nameserver", server] for server in (*servers, *config.get("nameservers", []))),
    ]
    return {
        "/etc/hosts": "".join("\t".join(line) + "\n" for line in hosts),
        "/etc/resolv.conf": "".join(" ".join(line) + "\n" for line in resolver if line[1:]),
    }


def service_variables(services: Iterable[Object]) -> dict[str, str]:
    """Return the environment variables that describe Services (k8s.io/kubernetes/pkg/kubelet/envvars)."""
    variables: dict[str, str] = {}
    for service in services:
        ip, ports = _cluster_ip(service), service["spec"].get("ports") or []
        if not ip or not ports:
            continue
        prefix = object_key(service)[1].upper().replace("-", "_")
        variables |= {f"{prefix}_SERVICE_HOST": ip, f"{prefix}_SERVICE_PORT": str(ports[0]["port"])}
        for i, port in enumerate(ports):
            if port.get("name"):
                variables[f"{prefix}_SERVICE_PORT_{port['name'].upper().replace('-', '_')}"] = str(port["port"])
            number, protocol = str(port["port"]), port.get("protocol") or "TCP"
            url, name = f"{protocol.lower()}://{ip}:{number}", f"{prefix}_PORT_{number}_{protocol}"
            if i == 0:
                variables[f"{prefix}_PORT"] = url
            variables |= {name: url, f"{name}_PROTO": protocol.lower(), f"{name}_PORT": number, f"{name}_ADDR": ip}
    return variables


def _cluster_ip(service: Object) -> str:
    """Return the cluster IP, or an empty string for a Service without one."""
    ip = service["spec"].get("clusterIP") or ""
    return "" if ip == "None" else str(ip)
