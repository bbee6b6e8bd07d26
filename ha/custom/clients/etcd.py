"""The client for etcd 3.4 and later, on etcd3gw. Its HTTP session does not retry."""

from __future__ import annotations

import json
from base64 import b64decode, b64encode
from collections.abc import Sequence
from typing import Any

from etcd3gw.client import Etcd3Client

from ha.client import Client, ConflictError, Step

_SET = "ha/set/"


class EtcdClient(Client):
    """With the option ``reads: serializable``, a member answers `read` from its own data."""

    def connect(self) -> None:
        target = self.target
        self._etcd = Etcd3Client(target.address, target.port, timeout=target.timeout_s, api_path="/v3/")
        self._etcd.session.trust_env = False  # no proxy

    def read(self, key: str) -> bytes | None:
        values = self._etcd.get(f"ha/{key}", serializable=self.target.options.get("reads") == "serializable")
        return values[0] if values else None

    def write(self, key: str, value: str) -> None:
        self._etcd.put(f"ha/{key}", value)

    def add(self, element: str) -> None:
        self._etcd.put(_SET + element, element)

    def elements(self) -> list[bytes]:
        return [value for value, _ in self._etcd.get_prefix(_SET)]

    def transact(self, steps: Sequence[Step]) -> list[list[int]]:
        """Read all keys, and write the new lists if none has changed since."""
        keys = {key: _encoded(f"ha/{key}") for key, _ in steps}
        snapshot = self._txn(success=[{"request_range": {"key": key}} for key in keys.values()])
        stored = [one["response_range"].get("kvs", [{}])[0] for one in snapshot["responses"]]
        found = dict(zip(keys, stored, strict=True))
        lists = {key: json.loads(b64decode(one["value"])) if one else [] for key, one in found.items()}
        reads = []
        for key, element in steps:
            if element is None:
                reads.append(list(lists[key]))
            else:
                lists[key].append(element)
        changed = dict.fromkeys(key for key, element in steps if element is not None)
        unchanged = [
            {"key": keys[key], "target": "MOD", "result": "EQUAL", "mod_revision": one.get("mod_revision", 0)}
            for key, one in found.items()
        ]
        puts = [{"request_put": {"key": keys[key], "value": _encoded(json.dumps(lists[key]))}} for key in changed]
        if puts and not self._txn(compare=unchanged, success=puts).get("succeeded"):
            raise ConflictError("a key has changed")
        return reads

    def close(self) -> None:
        self._etcd.session.close()

    def _txn(self, **request: object) -> Any:  # noqa: ANN401  (JSON)
        return self._etcd.transaction(request)


def _encoded(text: str) -> str:
    return b64encode(text.encode()).decode()
