"""The stored form of objects, and responses made from it without parsing.

A stored value is the object's JSON with ``kind``, ``apiVersion`` and ``metadata`` first and without a resourceVersion,
which is the revision of the key. So all stored values of a kind begin with the same bytes, the *head*. A response is
the head, the resourceVersion and the rest of the stored value. Items of a list have a shorter head, because they carry
no kind and no apiVersion, as upstream.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import lru_cache

import orjson

from ha.model.controlplane.apiserver.conversion import convert
from ha.model.kube.kinds import Kind, Object

_NOT_STORED = frozenset({"resourceVersion", "selfLink"})
_EMPTY: tuple[object, ...] = ({}, [])


@dataclass(frozen=True, slots=True)
class Codec:
    """Encodes and decodes the objects of one kind."""

    kind: Kind
    head: bytes

    def encode(self, obj: Object) -> bytes:
        """Return the stored form."""
        meta = {k: v for k, v in obj["metadata"].items() if k not in _NOT_STORED and v not in _EMPTY}
        assert meta, "a stored object has a name"
        body = {"kind": self.kind.kind, "apiVersion": self.kind.api_version, "metadata": meta}
        body.update((k, v) for k, v in obj.items() if k not in body)
        return orjson.dumps(body)

    def decode(self, raw: bytes, revision: int) -> Object:
        """Return the object with its resourceVersion."""
        obj: Object = orjson.loads(raw)
        obj["metadata"]["resourceVersion"] = str(revision)
        return obj

    def normalize(self, raw: bytes) -> bytes:
        """Return the stored form of a value that another program or another version of the kind may have written."""
        return raw if raw.startswith(self.head) else self.encode(convert(self.kind, orjson.loads(raw)))

    def response(self, raw: bytes, revision: int) -> bytes:
        """Return the body of a response with one object."""
        return b'%b"resourceVersion":"%d",%b' % (self.head, revision, raw[len(self.head) :])

    def list_item(self, raw: bytes, revision: int) -> bytes:
        return b'{"metadata":{"resourceVersion":"%d",%b' % (revision, raw[len(self.head) :])

    def list_response(self, items: list[bytes], metadata: Object) -> bytes:
        """Return the body of a response with items made by `list_item`."""
        head = b'{"kind":"%b","apiVersion":"%b","metadata":%b,"items":[' % (
            self.kind.list_kind.encode(),
            self.kind.api_version.encode(),
            orjson.dumps(metadata),
        )
        return head + b",".join(items) + b"]}"


@lru_cache(maxsize=512)
def codec_of(kind: Kind) -> Codec:
    head = b'{"kind":"%b","apiVersion":"%b","metadata":{' % (kind.kind.encode(), kind.api_version.encode())
    return Codec(kind, head)
