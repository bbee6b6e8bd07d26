"""The routes of a member's maintenance: alarms, defragmentation and snapshots.

Defragmentation takes no time here, because the store is in memory. The real etcd copies its file, and serves no request
in the meantime. Only the real etcd can show that cost.
"""

from __future__ import annotations

from base64 import b64encode
from collections.abc import Awaitable, Callable
from hashlib import sha256

import orjson

from ha.http import Request, Response, Send, StreamingResponse
from ha.model.etcd.api import AlarmRequest, EmptyRequest
from ha.model.etcd.backup import Backup, encode_backup
from ha.model.etcd.data_directory import write_defragmented
from ha.model.etcd.errors import UNKNOWN, make_error
from ha.model.etcd.machine import EtcdMachine
from ha.model.etcd.service import EtcdService
from ha.model.etcd.wire import Encoder, decode
from ha.world import Disk

_BLOB_BYTES = 64 << 10


class Maintenance:
    def __init__(self, disk: Disk, service: EtcdService, encoder: Encoder) -> None:
        self._disk, self._service, self._encoder = disk, service, encoder
        self.routes: dict[str, Callable[[Request], Awaitable[Response | StreamingResponse]]] = {
            "/v3/maintenance/alarm": self._alarm,
            "/v3/maintenance/defragment": self._defragment,
            "/v3/maintenance/snapshot": self._snapshot,
        }

    async def _alarm(self, request: Request) -> Response:
        result = await self._service.alarm(decode(AlarmRequest, request.body))
        alarms = [{"memberID": str(one.member_id), "alarm": one.alarm} for one in result.alarms]
        fields: dict[str, object] = {"alarms": alarms} if alarms else {}
        return Response(200, self._encoder.other(result.revision, self._service.term, fields))

    async def _defragment(self, request: Request) -> Response:
        decode(EmptyRequest, request.body)
        machine = self._service.machine
        machine.space.defragment(machine.store)
        try:
            await write_defragmented(self._disk, machine.space.defragmented_at)
        except OSError as error:
            raise make_error(UNKNOWN, f"defragmentation failed: {error}") from error
        return Response(200, b"{}")

    async def _snapshot(self, request: Request) -> StreamingResponse:
        decode(EmptyRequest, request.body)

        async def source(send: Send) -> None:
            for remaining_bytes, blob in await snapshot_parts(self._service.machine):
                result = {"remaining_bytes": str(remaining_bytes), "blob": b64encode(blob).decode()}
                await send(orjson.dumps({"result": result}) + b"\n")

        return StreamingResponse(200, source)


async def snapshot_parts(machine: EtcdMachine) -> list[tuple[int, bytes]]:
    """Return the parts of a database, each with the number of bytes that follow. The last part is its hash."""
    database = await encode_backup(Backup.of(machine))
    ends = range(_BLOB_BYTES, len(database) + _BLOB_BYTES, _BLOB_BYTES)
    parts = [(max(len(database) - end, 0), database[end - _BLOB_BYTES : end]) for end in ends]
    return [*parts, (0, sha256(database).digest())]
