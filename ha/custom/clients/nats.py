"""The client for NATS JetStream, on nats-py. Registers are a key-value bucket, and the set is a stream.

It does not reconnect, so it stays with its own server and sends no buffered message twice.
"""

from __future__ import annotations

import logging

import nats
from nats.js.api import KeyValueConfig, StreamConfig
from nats.js.errors import KeyNotFoundError
from nats.js.kv import KeyValue

from ha.client import Client

_BUCKET = "ha"
_STREAM = "ha-set"
_SUBJECTS = "ha.set.>"
_REPLICAS_MAX = 5
_LISTED_MAX = 100_000
_NO_MESSAGE = 10037
"""The error code of JetStream for a subject without a message."""


class NatsClient(Client):
    """Options: ``replicas``, by default one for each node. ``reads: direct`` lets any replica answer `read`."""

    _bucket: KeyValue | None = None

    async def connect(self) -> None:
        target = self.target
        self._nats = await nats.connect(
            f"nats://{target.address}:{target.port}",
            allow_reconnect=False,
            max_reconnect_attempts=1,
            reconnect_time_wait=0,
            error_cb=_log,
            user=target.options.get("user"),
            password=target.options.get("password"),
        )
        self._jetstream = self._nats.jetstream(timeout=target.timeout_s)

    async def set_up(self) -> None:
        options = self.target.options
        replicas = int(options.get("replicas", min(len(self.target.addresses), _REPLICAS_MAX)))
        is_direct = options.get("reads") == "direct"
        await self._jetstream.create_key_value(KeyValueConfig(_BUCKET, replicas=replicas, direct=is_direct))
        await self._jetstream.add_stream(StreamConfig(name=_STREAM, subjects=[_SUBJECTS], num_replicas=replicas))

    async def read(self, key: str) -> bytes | None:
        try:
            return (await (await self._open_bucket()).get(key)).value
        except KeyNotFoundError as error:
            # nats-py raises this for every 404, also for a stream that the server has not recovered yet.
            if getattr(error.__context__, "err_code", None) not in (None, _NO_MESSAGE):
                raise
            return None

    async def write(self, key: str, value: str) -> None:
        await (await self._open_bucket()).put(key, value.encode())

    async def add(self, element: str) -> None:
        await self._jetstream.publish(_SUBJECTS.replace(">", element), element.encode())

    async def elements(self) -> list[str]:
        """Each element has its own subject, so the state of the stream lists them without a consumer."""
        info = await self._jetstream.stream_info(_STREAM, subjects_filter=_SUBJECTS)
        subjects = info.state.subjects or {}
        if len(subjects) >= _LISTED_MAX:
            raise ValueError(f"the server lists only {_LISTED_MAX} elements; use a lower rate")
        return [subject.rpartition(".")[2] for subject in subjects]

    async def close(self) -> None:
        await self._nats.close()

    async def _open_bucket(self) -> KeyValue:
        if self._bucket is None:
            self._bucket = await self._jetstream.key_value(_BUCKET)
        return self._bucket


async def _log(error: Exception) -> None:
    """Replace the default, which logs a traceback for each refused connection."""
    logging.getLogger(__name__).warning("%r", error)
