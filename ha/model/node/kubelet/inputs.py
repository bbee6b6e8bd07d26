"""What a container gets from the API: environment variables and volumes.

Volumes are directories on the kubelet's disk. The files of ConfigMaps, Secrets and the downward API follow their
sources. A volume with a token is written once, and again before the token expires. So it does not keep
a container from restarting while the API is unavailable.
"""

from __future__ import annotations

import re
from base64 import b64decode
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from math import ceil
from posixpath import normpath
from typing import TypeAlias

from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import CONFIG_MAP, SECRET, Kind, Object
from ha.model.kube.quantity import parse_quantity
from ha.model.kube.tokens import LIFETIME_S, claims_of
from ha.model.kube.volumes import claim_name
from ha.model.node.kubelet.logs import LogOptions, render
from ha.model.node.runtime import Container
from ha.world import Host, Mount

Read: TypeAlias = Callable[[Kind, str, str], Awaitable[Object]]
"""Reads an object from the API by kind, namespace and name. Raises ApiError, HttpError."""
FindClaim: TypeAlias = Callable[[str, str], Awaitable[str]]
"""Returns the directory of a volume claim by namespace and name. Raises InputError, ApiError, HttpError, OSError."""
CreateToken: TypeAlias = Callable[[str, str, Object], Awaitable[str]]
"""See `ha.model.kube.client.KubeClient.create_token`."""

_RENEWAL_SHARE = 0.8
"""The part of its lifetime after which a token is replaced, as upstream."""
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_REFERENCE = re.compile(r"\$\$|\$\(([-._a-zA-Z0-9]+)\)")
_SUBSCRIPT = re.compile(r"metadata\.(labels|annotations)\['(.+)'\]")
_MESSAGE_BYTES_MAX = 4096
_LOG_MESSAGE_BYTES_MAX = 2048
_WITH_FILES = ("configMap", "downwardAPI", "projected", "secret")
_VOLUMES = "configMap, downwardAPI, emptyDir, ephemeral, hostPath, persistentVolumeClaim, projected, secret"

NO_COMMANDS = (
    "this insecure cluster runs no commands, because other users of this machine can use its real etcd or HAProxy; "
    "the images nginx, agnhost and pause work"
)


class InputError(Exception):
    """The manifest refers to something that does not exist (``CreateContainerConfigError``)."""


class MountError(InputError):
    """A volume cannot be prepared, for example because its Secret does not exist (``FailedMount``)."""


def expand(text: str, variables: Mapping[str, str]) -> str:
    """Replace ``$(NAME)`` by the value of a variable, and ``$$`` by a dollar sign. Unknown names stay."""
    return _REFERENCE.sub(lambda m: variables.get(m[1], m[0]) if m[1] else "$", text)


class Inputs:
    """The inputs of the containers of one pod."""

    def __init__(
        self,
        pod: Object,
        read: Read,
        find_claim: FindClaim,
        *,
        host: Host,
        pod_ip: str,
        create_token: CreateToken | None = None,
    ) -> None:
        self._create_token = create_token
        self._pod, self._read, self._find_claim, self._host, self._pod_ip = pod, read, find_claim, host, pod_ip
        self._namespace: str = pod["metadata"]["namespace"]

    # --- environment

    async def environment(self, container: Object, services: Mapping[str, str]) -> dict[str, str]:
        """The environment variables of a container. Raises InputError, ApiError, HttpError.

        `services`: the variables that describe Services.
        """
        variables = {**services, "PATH": _PATH, "HOSTNAME": host_name(self._pod), "HOME": "/root"}
        for source in container.get("envFrom") or []:
            for kind, field in ((CONFIG_MAP, "configMapRef"), (SECRET, "secretRef")):
                if field in source:
                    values = await self._values(kind, source[field]) or {}
                    prefix = source.get("prefix") or ""
                    variables |= {f"{prefix}{key}": value.decode(errors="replace") for key, value in values.items()}
        for variable in container.get("env") or []:
            value = await self._variable(variable, container)
            if value is not None:
                variables[variable["name"]] = value if "valueFrom" in variable else expand(value, variables)
        return variables

    async def _variable(self, variable: Object, container: Object) -> str | None:
        source = variable.get("valueFrom") or {}
        for kind, field in ((CONFIG_MAP, "configMapKeyRef"), (SECRET, "secretKeyRef")):
            if field in source:
                value = await self._value(kind, source[field])
                return None if value is None else value.decode(errors="replace")
        if "fieldRef" in source:
            return self._field(source["fieldRef"]["fieldPath"])
        if "resourceFieldRef" in source:
            return self._resource(source["resourceFieldRef"], container)
        return str(variable.get("value") or "")

    def _downward_item(self, item: Object) -> str:
        if (reference := item.get("resourceFieldRef")) is None:
            return self._field(item["fieldRef"]["fieldPath"])
        spec = self._pod["spec"]
        by_name = {container["name"]: container for container in (*spec["containers"], *spec.get("initContainers", ()))}
        return self._resource(reference, by_name[reference["containerName"]])

    def _field(self, path: str) -> str:
        """A field of the pod (the downward API)."""
        meta, spec = self._pod["metadata"], self._pod["spec"]
        if (subscript := _SUBSCRIPT.fullmatch(path)) is not None:
            return str((meta.get(subscript[1]) or {}).get(subscript[2], ""))
        if path in ("metadata.labels", "metadata.annotations"):
            values = meta.get(path.partition(".")[2]) or {}
            return "".join(f'{key}="{value}"\n' for key, value in sorted(values.items()))
        fields = {
            "metadata.name": meta["name"],
            "metadata.namespace": self._namespace,
            "metadata.uid": meta["uid"],
            "spec.nodeName": spec.get("nodeName", ""),
            "spec.serviceAccountName": spec.get("serviceAccountName") or "default",
            "status.hostIP": self._host.address,
            "status.hostIPs": self._host.address,
            "status.podIP": self._pod_ip,
            "status.podIPs": self._pod_ip,
        }
        if path not in fields:
            raise InputError(f"unknown field {path!r}; available: {', '.join(fields)}")
        return str(fields[path])

    def _resource(self, reference: Object, container: Object) -> str:
        """A limit or request of the container. Without a limit, the capacity of the node."""
        path = str(reference.get("resource"))
        field, _, name = path.partition(".")
        system = self._host.system
        capacity: dict[str, float] = {"cpu": system.cpus, "memory": system.memory_bytes}
        if field not in ("limits", "requests") or name not in capacity:
            raise InputError(f"unknown resource {path!r}; available: limits and requests of cpu and memory")
        amount = ((container.get("resources") or {}).get(field) or {}).get(name)
        value = parse_quantity(amount) if amount is not None else capacity[name] if field == "limits" else 0
        return str(ceil(value / parse_quantity(reference.get("divisor") or "1")))

    # --- ConfigMaps and Secrets

    async def _values(self, kind: Kind, reference: Object) -> dict[str, bytes] | None:
        """The content of a ConfigMap or Secret. None: it does not exist and is optional."""
        name = str(reference.get("name") or reference.get("secretName") or "")
        try:
            found = await self._read(kind, self._namespace, name)
        except ApiError as error:
            if error.status != 404:
                raise
            if reference.get("optional"):
                return None
            raise InputError(f"{kind.singular} {name!r} not found") from error
        text = {key: value.encode() for key, value in (found.get("data") or {}).items()}
        if kind == SECRET:
            return {key: b64decode(value) for key, value in text.items()}
        return text | {key: b64decode(value) for key, value in (found.get("binaryData") or {}).items()}

    async def _value(self, kind: Kind, reference: Object) -> bytes | None:
        values = await self._values(kind, reference)
        key = reference["key"]
        if values is not None and key not in values and not reference.get("optional"):
            raise InputError(f"couldn't find key {key} in {kind.kind} {self._namespace}/{reference['name']}")
        return (values or {}).get(key)

    # --- volumes

    async def mounts(self, container: Object, environment: Mapping[str, str]) -> list[Mount]:
        """Prepare the volumes of a container. Raises InputError, ApiError, HttpError, OSError."""
        volumes = {volume["name"]: volume for volume in self._pod["spec"].get("volumes") or []}
        mounts = []
        for mount in container.get("volumeMounts") or []:
            name = mount["name"]
            if name not in volumes:
                raise InputError(f"volume {name!r} not found")
            try:
                source = await self._prepare(volumes[name])
            except InputError as error:
                raise MountError(str(error)) from error
            if sub_path := mount.get("subPath") or expand(mount.get("subPathExpr", ""), environment):
                if sub_path.startswith("/") or ".." in sub_path.split("/"):
                    raise InputError(f"subPath {sub_path!r} must be a relative path without '..'")
                source += f"/{sub_path}"
            read_only = bool(mount.get("readOnly") or has_files(volumes[name]))
            mounts.append(Mount(self._host.process, source, mount["mountPath"], read_only))
        return mounts

    async def _prepare(self, volume: Object) -> str:
        """Write the files of a volume. Returns its path on the kubelet's disk."""
        if claim := claim_name(self._pod, volume):
            return await self._find_claim(self._namespace, claim)
        if "hostPath" in volume:
            return _host_directory(volume["hostPath"])
        if "emptyDir" not in volume and not self._read_tokens(volume):
            await self._write(volume)
        return self._directory(volume)

    def _directory(self, volume: Object) -> str:
        return f"{directory_of(self._pod['metadata']['uid'])}/volumes/{volume['name']}"

    async def update_files(self) -> None:
        """Write what has changed, and tokens that expire soon. Raises InputError, ApiError, HttpError, OSError."""
        for volume in sorted(filter(has_files, self._pod["spec"].get("volumes") or []), key=token_paths, reverse=True):
            tokens = self._read_tokens(volume)
            if not token_paths(volume) or any(_is_due(token, self._host.wall_clock()) for token in tokens):
                await self._write(volume)

    async def _write(self, volume: Object) -> None:
        disk, directory, files = self._host.disk, self._directory(volume), await self._files(volume)
        source: Object = next((volume[kind] for kind in _WITH_FILES if kind in volume), {})
        modes = {item["path"]: item["mode"] for item in source.get("items") or [] if "mode" in item}
        for name in sorted(set(disk.list(directory)) - {normpath(path).partition("/")[0] for path in files}):
            disk.remove(f"{directory}/{name}")
        for path, data in files.items():
            with suppress(FileNotFoundError):
                if disk.read(f"{directory}/{path}") == data:
                    continue
            await disk.replace(f"{directory}/{path}", data)
            disk.set_mode(f"{directory}/{path}", modes.get(path) or source.get("defaultMode", 0o644))

    async def _files(self, source: Object) -> dict[str, bytes]:
        """The files of a volume, or of one source of a projected volume."""
        if "serviceAccountToken" in source:
            return {source["serviceAccountToken"]["path"]: await self._request_token(source["serviceAccountToken"])}
        if "projected" in source:  # tokens last: they show that the volume is complete
            sources = sorted(source["projected"].get("sources") or [], key=lambda part: "serviceAccountToken" in part)
            parts = [await self._files(part) for part in sources]
            return {path: data for part in parts for path, data in part.items()}
        if "downwardAPI" in source:
            items: Sequence[Object] = source["downwardAPI"].get("items") or []
            return {item["path"]: self._downward_item(item).encode() for item in items}
        for kind, field in ((CONFIG_MAP, "configMap"), (SECRET, "secret")):
            if field in source:
                values = await self._values(kind, source[field]) or {}
                items = source[field].get("items") or [{"key": key, "path": key} for key in values]
                return {item["path"]: values[item["key"]] for item in items if item["key"] in values}
        kinds = ", ".join(sorted(source.keys() - {"name"}))
        raise InputError(f"volumes of type {kinds} are not supported; available: {_VOLUMES}")

    # --- termination messages

    def mount_message(self, container: Object, volumes: list[Mount]) -> list[Mount]:
        """Create the empty file for the termination message, unless a volume covers its path. Raises OSError."""
        path, source = container.get("terminationMessagePath"), self._message_file(container["name"])
        if not path or any(path.startswith(f"{volume.path.rstrip('/')}/") for volume in volumes):
            return []
        self._host.disk.remove(source)
        self._host.disk.open(source).close()
        return [Mount(self._host.process, source, path)]

    def _message_file(self, container: str) -> str:
        return f"{directory_of(self._pod['metadata']['uid'])}/messages/{container}"

    def read_message(self, container: Object, ended: Container) -> str:
        """Return the termination message. After a failure, ``FallbackToLogsOnError`` falls back to the log."""
        message = self._read_message_file(ended.name)
        if message or not ended.exit_code or container.get("terminationMessagePolicy") != "FallbackToLogsOnError":
            return message
        start = max(ended.log_start, (ended.log_end or 0) - _MESSAGE_BYTES_MAX)
        data, _ = self._host.processes.read_log(ended.process, start)
        output = b"".join(render(data, LogOptions(), is_component=False))
        return output[-_LOG_MESSAGE_BYTES_MAX:].decode(errors="replace")

    def _read_message_file(self, container: str) -> str:
        try:
            return self._host.disk.read(self._message_file(container))[-_MESSAGE_BYTES_MAX:].decode(errors="replace")
        except FileNotFoundError:
            return ""
        except OSError as error:
            return f"cannot read the termination message: {error}"

    # --- tokens

    def _read_tokens(self, volume: Object) -> list[bytes]:
        """The tokens in a volume, or none if one is missing."""
        try:
            return [self._host.disk.read(f"{self._directory(volume)}/{path}") for path in token_paths(volume)]
        except FileNotFoundError:
            return []

    async def _request_token(self, projection: Object) -> bytes:
        if self._create_token is None:
            raise InputError("no token: this kubelet has no API server")
        meta = self._pod["metadata"]
        spec = {
            "audiences": [projection["audience"]] if projection.get("audience") else [],
            "expirationSeconds": projection.get("expirationSeconds", LIFETIME_S),
            "boundObjectRef": {"apiVersion": "v1", "kind": "Pod", "name": meta["name"], "uid": meta["uid"]},
        }
        return (await self._create_token(self._field("spec.serviceAccountName"), self._namespace, spec)).encode()


def token_paths(volume: Object) -> list[str]:
    """The files of a volume that contain a token."""
    sources = (volume.get("projected") or {}).get("sources") or []
    return [source["serviceAccountToken"].get("path", "") for source in sources if "serviceAccountToken" in source]


def _is_due(token: bytes, now_s: float) -> bool:
    try:
        claims = claims_of(token.decode())
        return bool(now_s - claims["iat"] >= _RENEWAL_SHARE * (claims["exp"] - claims["iat"]))
    except (KeyError, TypeError, ValueError):  # the file is damaged
        return True


def has_files(volume: Object) -> bool:
    """Whether the kubelet writes the files of a volume."""
    return any(kind in volume for kind in _WITH_FILES)


def directory_of(uid: str) -> str:
    """The directory of a pod on the kubelet's disk."""
    return f"pods/{uid}"


def node_directory(path: str) -> str:
    """Return the directory on the kubelet's disk for a path on the node. Raises InputError."""
    if ".." in path.split("/"):
        raise InputError(f"path {path!r} must not contain '..'")
    return f"volumes/{path.strip('/')}"


def _host_directory(source: Object) -> str:
    path, wanted = source["path"], source.get("type") or "DirectoryOrCreate"
    if "Directory" not in wanted:
        raise InputError(f"hostPath type check failed: {path} is not a {wanted}; nodes have only directories")
    return node_directory(path)


def host_name(pod: Object) -> str:
    """The host name that the containers of a pod see."""
    return str(pod["spec"].get("hostname") or pod["metadata"]["name"])[:63]
