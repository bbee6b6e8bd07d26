"""How containers find Services: by name through ``/etc/hosts``, and by environment variables.

There is no DNS server, because only root may use its port. The kubelet keeps the file of each pod up to date while the
pod runs. The variables are those of the time when the container starts, as upstream.

The names are those of the cluster DNS: a headless Service resolves to its ready Pods, and ``HOSTNAME.SERVICE`` to one
of them. An ExternalName works only if it points to a name in the cluster.

Services whose cluster IP no node can listen on are left out. So a simulation has none.
"""

from __future__ import annotations

from collections.abc import Iterable
from posixpath import commonprefix

import trio

from ha.kube.client import KubeClient
from ha.kube.informer import Informer
from ha.kube.kinds import ENDPOINT_SLICE, SERVICE, Object
from ha.kube.meta import labels_of, object_key
from ha.world import Host, Mount

_PODS = "pods"
_MARKER = "# Services, seen from namespace "
_DOMAIN = "svc.cluster.local"


class ServiceNames:
    def __init__(self, client: KubeClient, *, host: Host, sync_timeout_s: float, watch_s: float) -> None:
        """`sync_timeout_s`: how long the first container waits for the list of Services."""
        self._host, self._sync_timeout_s = host, sync_timeout_s
        self._changed = trio.Event()
        self._services = Informer(client, SERVICE, host=host, on_change=self._on_change, watch_s=watch_s)
        self._slices = Informer(client, ENDPOINT_SLICE, host=host, on_change=self._on_change, watch_s=watch_s)

    async def run(self) -> None:
        """Update the files of all pods when a Service changes."""
        if not self._host.shared_subnet:
            return
        async with trio.open_nursery() as nursery:
            nursery.start_soon(self._services.run)
            nursery.start_soon(self._slices.run)
            while True:
                await self._changed.wait()
                self._changed = trio.Event()
                for uid in self._host.disk.list(_PODS):
                    self._update(f"{_PODS}/{uid}/hosts")

    async def mounts(self, pod: Object, host_name: str, pod_ip: str) -> list[Mount]:
        """Write the hosts file of a pod, and return where its containers see it. Raises OSError."""
        if not self._host.shared_subnet:
            return []
        with trio.move_on_after(self._sync_timeout_s):
            await self._services.synced.wait()
            await self._slices.synced.wait()
        aliases = [(alias["ip"], *alias.get("hostnames", [])) for alias in pod["spec"].get("hostAliases") or []]
        subdomain, namespace = pod["spec"].get("subdomain"), pod["metadata"]["namespace"]
        full_name = [f"{host_name}.{subdomain}.{namespace}.{_DOMAIN}"] if subdomain else []
        lines = [(pod_ip, *full_name, host_name), (pod_ip, "localhost"), ("127.0.0.1", "localhost"), *aliases]
        head = "".join("\t".join(line) + "\n" for line in lines)
        path = f"{_PODS}/{pod['metadata']['uid']}/hosts"
        self._write(path, head, namespace)
        return [Mount(self._host.process, path, "/etc/hosts", read_only=True)]

    def environment(self, pod: Object) -> dict[str, str]:
        """The variables of the Services in a pod's namespace, and of the API server."""
        visible = pod["metadata"]["namespace"] if pod["spec"].get("enableServiceLinks", True) else ""
        return service_variables(
            self._with_actual_ports(service)
            for (namespace, name), service in sorted(self._services.objects.items())
            if namespace == visible or (namespace, name) == ("default", "kubernetes")
        )

    def _with_actual_ports(self, service: Object) -> Object:
        ports = [{**port, "port": self._host.actual_port(port["port"])} for port in service["spec"].get("ports") or []]
        return {**service, "spec": {**service["spec"], "ports": ports}}

    def _on_change(self, _old: Object | None, _new: Object | None) -> None:
        self._changed.set()

    def _update(self, path: str) -> None:
        """Write the Services into the file of a pod again. A pod that needs no such file has none."""
        try:
            head, _, rest = self._host.disk.read(path).decode().partition(_MARKER)
            self._write(path, head, rest.partition("\n")[0])
        except FileNotFoundError:
            return
        except OSError as error:
            self._host.log("cannot update the hosts file of a pod", path=path, error=str(error))

    def _write(self, path: str, head: str, namespace: str) -> None:
        """Write a file in place, because the containers have mounted it."""
        lines = host_lines(self._services.list(), self._slices.list(), namespace)
        data = f"{head}{_MARKER}{namespace}\n{lines}".encode()
        file = self._host.disk.open(path)
        try:
            kept = len(commonprefix([file.read(), data]))  # a container may be reading it
            file.truncate(kept)
            file.append(data[kept:])
            file.flush()
        finally:
            file.close()


def host_lines(services: list[Object], slices: list[Object], namespace: str) -> str:
    """Return the lines of a hosts file for all Services. `namespace`: where short names lead."""
    lines = []
    for (home, name), ips in _addresses(services, slices).items():
        names = [f"{name}.{home}.{_DOMAIN}", f"{name}.{home}.svc", f"{name}.{home}"]
        lines += ["\t".join([ip, *names, *([name] if home == namespace else [])]) + "\n" for ip in ips]
    return "".join(lines)


def _addresses(services: list[Object], slices: list[Object]) -> dict[tuple[str, str], list[str]]:
    """Return the addresses by namespace and short name. Those that change least come first."""
    by_age = sorted(services, key=lambda service: service["metadata"].get("creationTimestamp", ""))
    found = {object_key(service): [ip] for service in by_age if (ip := _cluster_ip(service))}
    headless = {object_key(service) for service in services if service["spec"].get("clusterIP") == "None"}
    for slice_ in slices:
        home, name = object_key(slice_)[0], labels_of(slice_).get("kubernetes.io/service-name", "")
        for endpoint in slice_.get("endpoints") or ():
            if (home, name) in headless and (endpoint.get("conditions") or {}).get("ready", True):
                own = [f"{endpoint['hostname']}.{name}"] if endpoint.get("hostname") else []
                for short in (*own, name):
                    found.setdefault((home, short), []).extend(endpoint.get("addresses") or ())
    by_full_name = {f"{name}.{home}.{_DOMAIN}": ips for (home, name), ips in found.items()}
    for service in services:
        if ips := by_full_name.get(service["spec"].get("externalName", "").rstrip(".")):
            found.setdefault(object_key(service), ips)
    return found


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
