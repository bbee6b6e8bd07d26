"""The client for ZooKeeper, on kazoo. It knows only its own server, and does not reconnect or retry."""

from __future__ import annotations

from contextlib import suppress

from kazoo.client import KazooClient
from kazoo.exceptions import NodeExistsError, NoNodeError

from ha.client import Client

_REGISTERS = "/ha/registers"
_SET = "/ha/set"


class ZookeeperClient(Client):
    """A server answers reads from its own data. With the option ``sync: true``, it first catches up with its leader."""

    def connect(self) -> None:
        once = {"max_tries": 0}
        hosts = f"{self.target.address}:{self.target.port}"
        self._zookeeper = KazooClient(hosts, connection_retry=once, command_retry=once)
        self._zookeeper.start(timeout=self.target.timeout_s)

    def set_up(self) -> None:
        for path in (_REGISTERS, _SET):
            self._zookeeper.ensure_path(path)

    def read(self, key: str) -> bytes | None:
        path = f"{_REGISTERS}/{key}"
        if self.target.options.get("sync") == "true":
            self._zookeeper.sync(path)
        try:
            return bytes(self._zookeeper.get(path)[0])
        except NoNodeError:
            return None

    def write(self, key: str, value: str) -> None:
        """Exactly one of the three requests takes effect."""
        path, data = f"{_REGISTERS}/{key}", value.encode()
        with suppress(NoNodeError):
            self._zookeeper.set(path, data)
            return
        try:
            self._zookeeper.create(path, data)
        except NodeExistsError:
            self._zookeeper.set(path, data)

    def add(self, element: str) -> None:
        with suppress(NodeExistsError):
            self._zookeeper.create(f"{_SET}/{element}")

    def elements(self) -> list[str]:
        self._zookeeper.sync(_SET)
        return list(self._zookeeper.get_children(_SET))

    def close(self) -> None:
        self._zookeeper.stop()
        self._zookeeper.close()
