"""The kubelet decides which pods run on its node and starts a worker for each.

Pods have two sources. Static pods come from the configuration and start at once, because the API itself runs in
static pods. Other pods come from a watch on ``spec.nodeName``. The kubelet stops a pod only when the API shows that
it is gone. While the API is unavailable, all pods keep running.

A restarted kubelet adopts the containers that still run. It stops those whose pod no longer exists, but only after
every source of pods was read.
"""

from __future__ import annotations

import orjson
import trio

from ha import http
from ha.model.kube.client import KubeClient, add_client_metrics
from ha.model.kube.component_access import restricted
from ha.model.kube.errors import ApiError
from ha.model.kube.events import EventRecorder
from ha.model.kube.http2.transport import kept_transport
from ha.model.kube.informer import Informer
from ha.model.kube.kinds import POD, Kind, Object
from ha.model.kube.meta import object_key
from ha.model.kube.workqueue import Key
from ha.model.metrics import Metrics
from ha.model.node.kubelet.config import Config
from ha.model.node.kubelet.heartbeat import NodeLease
from ha.model.node.kubelet.inputs import InputError
from ha.model.node.kubelet.mirror import MirrorPods
from ha.model.node.kubelet.pods import is_mirror, static_pod
from ha.model.node.kubelet.registration import NodeRegistration
from ha.model.node.kubelet.service_names import ServiceNames
from ha.model.node.kubelet.status_manager import StatusManager
from ha.model.node.kubelet.streaming import StreamingServer
from ha.model.node.kubelet.usage import NodeUsage
from ha.model.node.kubelet.volumes import NodeVolumes
from ha.model.node.kubelet.worker import PodWorker
from ha.model.node.runtime import Container, PodSandbox, ProcessRuntime
from ha.world import Address, Host, with_tls

_WATCH_S = 30.0


async def serve(host: Host, config: Config, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
    """Run until cancelled. Containers outlive the kubelet. Reports started when the static pods are starting."""
    kubelet = Kubelet(host, config)
    listener = await host.net.listen(config.port, tls=config.tls, allow_anonymous=True)
    async with trio.open_nursery() as nursery:
        await nursery.start(kubelet.run)
        nursery.start_soon(lambda: http.serve(listener, restricted(kubelet.handle, config.tls), log=host.log))
        task_status.started()


class _ApiParts:
    """The parts of the kubelet that need an API server."""

    def __init__(self, kubelet: Kubelet, host: Host, config: Config, server: Address) -> None:
        net, timeout_s = with_tls(host.net, config.tls), config.client_timeout_s
        self._transport = transport = kept_transport(host.net, server, config.tls, config.read_idle_s)
        self.client = client = KubeClient(net, server, user_agent="kubelet", timeout_s=timeout_s, transport=transport)
        heartbeat_s = config.node_status_update_s if transport else min(timeout_s, config.node_lease_renew_s)
        self._lease_client = KubeClient(
            net, server, user_agent="kubelet/heartbeat", timeout_s=heartbeat_s, transport=transport
        )
        self.pods = Informer(
            client,
            POD,
            host=host,
            field_selector=f"spec.nodeName={config.node_name}",
            on_change=kubelet.pod_changed,
            watch_s=_WATCH_S,
        )
        self.registration = NodeRegistration(client, config, host=host)
        self.lease = NodeLease(
            self._lease_client,
            config,
            host=host,
            node=lambda: self.registration.node,
            on_connection_failure=None if transport else client.reset,
        )
        self.events = EventRecorder(client, "kubelet", host=host)
        self.status_manager = StatusManager(client, self.pods, kubelet.static_pods, host=host)
        self.volumes = NodeVolumes(client, host=host, node=lambda: self.registration.node, watch_s=_WATCH_S)
        self.names = ServiceNames(client, host=host, sync_timeout_s=config.client_timeout_s, watch_s=_WATCH_S)
        self.mirrors = MirrorPods(
            client, self.pods, kubelet.static_pods, host=host, node=lambda: self.registration.node
        )

    def add_metrics(self, metrics: Metrics) -> None:
        metrics.counter("kubelet_node_lease_renewals_total", self.lease.renewals)
        metrics.counter("kubelet_node_lease_failures_total", self.lease.failures)
        add_client_metrics(metrics, self.client, self._lease_client)

    async def run(self, kubelet: Kubelet) -> None:
        async with trio.open_nursery() as nursery:
            if self._transport is not None:
                nursery.start_soon(self._transport.run)
            nursery.start_soon(self.registration.run)
            await self.registration.registered.wait()  # only one task retries while the API servers start
            nursery.start_soon(self.lease.run)
            nursery.start_soon(self.status_manager.run)
            nursery.start_soon(self.events.run)
            nursery.start_soon(self.volumes.run)
            nursery.start_soon(self.names.run)
            await nursery.start(self.pods.run)
            kubelet.stop_orphans()
            await self.mirrors.run()


class Kubelet:
    def __init__(self, host: Host, config: Config) -> None:
        pods = [static_pod(manifest, config.node_name) for manifest in config.static_pods]
        self.static_pods: dict[Key, Object] = {object_key(pod): pod for pod in pods}
        self._host = host
        self._config = config
        self._runtime = ProcessRuntime(host, self._container_exited)
        self._usage = NodeUsage(host, self._runtime)
        self._workers: dict[str, PodWorker] = {}
        self._streaming = StreamingServer(host, self._runtime, self._find_pod, run_commands=config.run_commands)
        self._nursery: trio.Nursery | None = None
        self._api: _ApiParts | None = None
        if config.api_server is not None:
            self._api = _ApiParts(self, host, config, Address.parse(config.api_server))

    async def run(self, *, task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        """Run pods until cancelled. Reports started when the static pods are starting."""
        async with trio.open_nursery() as nursery:
            self._nursery = nursery
            await nursery.start(self._runtime.run)
            for pod in self.static_pods.values():
                self._add(pod, is_static=True)
            self.stop_orphans(static_only=self._api is not None)
            task_status.started()
            if self._api is not None:
                await self._api.run(self)

    def pod_changed(self, old: Object | None, new: Object | None) -> None:
        """Handle a change of one of the node's pods in the API."""
        pod = new if new is not None else old
        assert pod is not None, "a change has an old or a new object"
        assert self._api is not None, "changes come from the API"
        key = object_key(pod)
        self._api.status_manager.pod_changed(old, new)
        worker = self._workers.get(pod["metadata"]["uid"])
        if is_mirror(pod) or key in self.static_pods or (worker is not None and worker.is_static):
            self._api.mirrors.pod_changed(key)  # nothing in the API can change a static pod
            return
        if new is None:
            if worker is not None and worker.ended:
                del self._workers[worker.uid]
            elif worker is not None:
                worker.stop()
        elif worker is not None:
            worker.update(new)
        else:
            self._add(new)

    def stop_orphans(self, *, static_only: bool = False) -> None:
        """Stop the containers whose pod no longer exists.

        `static_only`: only those of static pods, whose manifests are known before the API was read. New static pods
        need their names and ports.
        """
        # Only the processes of static pods and daemons have the name of their container.
        daemons = {daemon.process for daemon in self._config.daemons.values()}
        static = {
            c.sandbox.uid for c in self._runtime.list_containers() if c.process == c.name and c.name not in daemons
        }
        for sandbox in self._runtime.list_pod_sandboxes():
            if sandbox.uid not in self._workers and (sandbox.uid in static or not static_only):
                self._host.log("stopping an orphaned pod", pod=sandbox.name, uid=sandbox.uid)
                self._add(_orphan(sandbox)).stop()

    def _add(self, pod: Object, *, is_static: bool = False) -> PodWorker:
        assert self._nursery is not None, "pods are added while the kubelet runs"
        worker = PodWorker(
            pod,
            is_static=is_static,
            host=self._host,
            runtime=self._runtime,
            status_manager=self._api.status_manager if self._api is not None else None,
            read=self._read,
            events=self._api.events if self._api is not None else None,
            find_claim=self._find_claim,
            names=self._api.names if self._api is not None else None,
            config=self._config,
            create_token=self._api.client.create_token if self._api is not None else None,
        )
        self._workers[worker.uid] = worker
        if pod["metadata"].get("deletionTimestamp"):
            worker.update(pod)
        self._nursery.start_soon(self._run_worker, worker)
        return worker

    async def _read(self, kind: Kind, namespace: str, name: str) -> Object:
        """Read a ConfigMap or Secret for a container."""
        if self._api is None:
            raise InputError(f"{kind.singular} {name!r} not found: this kubelet has no API server")
        return await self._api.client.get(kind, name, namespace)

    async def _find_claim(self, namespace: str, name: str) -> str:
        """Return the directory of a volume claim for a container."""
        if self._api is None:
            raise InputError(f"persistentvolumeclaim {name!r} not found: this kubelet has no API server")
        return await self._api.volumes.find_directory(namespace, name)

    async def _run_worker(self, worker: PodWorker) -> None:
        await worker.run()
        shown = self._api.pods.get(*worker.key) if self._api is not None else None
        if shown is None or shown["metadata"]["uid"] != worker.uid:
            del self._workers[worker.uid]  # otherwise `pod_changed` deletes it when the API confirms the deletion

    def _container_exited(self, container: Container) -> None:
        self._host.log(
            "container exited", container=container.id, exit_code=container.exit_code, signal=container.signal
        )
        worker = self._workers.get(container.sandbox.uid)
        if worker is not None:
            worker.wake()

    # --- HTTP endpoint

    async def handle(self, request: http.Request) -> http.Response | http.StreamingResponse | http.Tunnel:
        """Serve ``/healthz``, ``/pods``, ``/metrics…`` and the endpoints of `ha.model.node.kubelet.streaming`."""
        await trio.lowlevel.checkpoint()
        if request.path == "/healthz":
            return http.Response(200, b"ok", "text/plain; charset=utf-8")
        if request.path == "/pods":
            workers = sorted(self._workers.values(), key=lambda worker: worker.key)
            pods = [{**worker.pod, "status": worker.status()} for worker in workers]
            body = {"kind": "PodList", "apiVersion": "v1", "metadata": {}, "items": pods}
            return http.Response(200, orjson.dumps(body))
        if request.path == "/metrics":
            return self._measure().response()
        if request.path == "/metrics/resource":
            return (await self._usage.measure()).response()
        try:
            response = await self._streaming.handle(request)
        except ApiError as error:
            return http.Response(error.status, orjson.dumps(error.to_status()))
        return response or http.Response(404, b"404 page not found\n", "text/plain; charset=utf-8")

    def _find_pod(self, namespace: str, name: str) -> PodWorker | None:
        return next((worker for worker in self._workers.values() if worker.key == (namespace, name)), None)

    def _measure(self) -> Metrics:
        metrics = Metrics()
        metrics.process(self._host)
        containers = self._runtime.list_containers()
        running = [container for container in containers if container.state == "running"]
        metrics.gauge("kubelet_node_name", 1, node=self._config.node_name)
        metrics.gauge("kubelet_running_pods", len({container.sandbox.uid for container in running}))
        metrics.gauge("kubelet_running_containers", len(running), container_state="running")
        metrics.gauge("kubelet_running_containers", len(containers) - len(running), container_state="exited")
        metrics.counter("kubelet_started_containers_total", self._runtime.started, container_type="container")
        if self._api is not None:
            self._api.add_metrics(metrics)
        return metrics


def _orphan(sandbox: PodSandbox) -> Object:
    """A pod without containers, whose worker stops everything that runs in the sandbox."""
    meta = {"uid": sandbox.uid, "namespace": sandbox.namespace, "name": sandbox.name}
    return {"metadata": meta, "spec": {"containers": []}}
