"""The program and the configuration for a container that is no component of the cluster: a command, or a stand-in."""

from __future__ import annotations

from collections.abc import Mapping

import msgspec

from ha.model.kube.kinds import Object
from ha.model.node import container as command
from ha.model.node import stand_in
from ha.model.node.images import command_line, is_known
from ha.model.node.kubelet.config import Config
from ha.model.node.kubelet.container_handlers import parse_handler
from ha.model.node.kubelet.inputs import Inputs, expand, host_name
from ha.model.node.kubelet.pods import PROBES, containers, hooks_of, init_containers, is_sidecar

COMMAND = "ha.model.node.container:serve"
STAND_IN = "ha.model.node.stand_in:serve"


async def command_config(
    pod: Object, container: Object, argv: list[str], inputs: Inputs, services: Mapping[str, str], files: dict[str, str]
) -> bytes:
    """Return the configuration of `COMMAND`. Raises what `Inputs` raises."""
    environment = await inputs.environment(container, services)
    mounts = await inputs.mounts(container, environment)
    security = pod["spec"].get("securityContext", {}) | container.get("securityContext", {})
    config = command.Config(
        host_name=host_name(pod),
        argv=[expand(word, environment) for word in argv],
        environment=environment,
        directory=container.get("workingDir") or "/",
        mounts=[*mounts, *inputs.mount_message(container, mounts)],
        files=files,
        has_nginx="nginx" in command_line(container["image"], None, None),
        user=security.get("runAsUser", 0),
        group=security.get("runAsGroup", 0),
        read_only=security.get("readOnlyRootFilesystem", False),
        stdin=bool(container.get("stdin")),
        terminal=bool(container.get("tty")),
    )
    return msgspec.json.encode(config)


def stand_in_of(pod: Object, container: Object, config: Config) -> tuple[str, bytes] | None:
    """Return the program and the configuration of a stand-in. None: the container gets none."""
    image = container.get("image")
    if not config.stand_ins or not image or is_known(image):
        return None
    is_initializing = container in init_containers(pod)
    ends = is_initializing or (pod["spec"].get("restartPolicy") or "Always") != "Always"
    chosen = stand_in.Config(
        image=image,
        pod=pod["metadata"]["name"],
        ports=_ports(pod, container),
        completes=ends and not is_sidecar(container),
    )
    return STAND_IN, msgspec.json.encode(chosen)


def _ports(pod: Object, container: Object) -> list[int]:
    """Return the TCP ports that a container declares, and those of its probes and hooks that no other one declares."""
    fields = [*hooks_of(container), *(container.get(name) or {} for name in PROBES)]
    handlers = [handler for one in fields if (handler := parse_handler(one, container, "")) is not None]
    running = [*filter(is_sidecar, init_containers(pod)), *containers(pod)]
    taken = {port for one in running for port in _declared_ports(one)}
    return sorted(_declared_ports(container) | {handler.port for handler in handlers if handler.port} - taken)


def _declared_ports(container: Object) -> set[int]:
    return {int(port["containerPort"]) for port in container.get("ports") or [] if port.get("protocol", "TCP") == "TCP"}
