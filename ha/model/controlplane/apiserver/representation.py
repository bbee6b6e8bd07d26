"""The forms in which a client can request objects: complete, only their metadata, or as rows of a Table.

The client names the form in its Accept header. It applies to every response with objects, whatever the verb, and to the
events of a watch. The API documentation describes the forms in "Receiving resources as Tables" and "Metadata-only
fetches".
"""

from __future__ import annotations

from collections.abc import Callable

import orjson

from ha.model.controlplane.apiserver.codec import Codec
from ha.model.controlplane.apiserver.negotiation import Form
from ha.model.controlplane.apiserver.printers import columns_of, row_conditions, row_of
from ha.model.controlplane.apiserver.reading import ListResult
from ha.model.kube.kinds import Object


class Representation:
    """Complete objects. They are encoded without parsing them."""

    def __init__(self, codec: Codec) -> None:
        self._codec = codec

    def convert(self, obj: Object) -> Object:
        """Return the form of one object."""
        return obj

    def encode(self, raw: bytes, revision: int) -> bytes:
        """Return the body of a response with one stored object. Revision 0: the object was not stored (dry run)."""
        return self._codec.response(raw, revision) if revision else raw

    def encode_list(self, listed: ListResult) -> bytes:
        """Return the body of a response with a list."""
        items = [self._codec.list_item(e.raw, e.revision) for e in listed.entries]
        return self._codec.list_response(items, listed.metadata)

    def convert_list(self, objects: list[Object], metadata: Object) -> Object:
        """Return a list of objects in this representation."""
        kind = self._codec.kind
        return {"kind": kind.list_kind, "apiVersion": kind.api_version, "metadata": metadata, "items": objects}


class _Converted(Representation):
    """A form that is made from decoded objects."""

    def __init__(self, codec: Codec, form: Form) -> None:
        super().__init__(codec)
        self._api_version = f"meta.k8s.io/{form.version}"

    def encode(self, raw: bytes, revision: int) -> bytes:
        return orjson.dumps(self.convert(self._codec.decode(raw, revision) if revision else orjson.loads(raw)))

    def encode_list(self, listed: ListResult) -> bytes:
        objects = [self._codec.decode(e.raw, e.revision) for e in listed.entries]
        return orjson.dumps(self.convert_list(objects, listed.metadata))

    def _metadata_of(self, obj: Object) -> Object:
        return {"kind": "PartialObjectMetadata", "apiVersion": self._api_version, "metadata": obj["metadata"]}


class _Metadata(_Converted):
    def convert(self, obj: Object) -> Object:
        return self._metadata_of(obj)

    def convert_list(self, objects: list[Object], metadata: Object) -> Object:
        head = {"kind": "PartialObjectMetadataList", "apiVersion": self._api_version, "metadata": metadata}
        return {**head, "items": [self._metadata_of(obj) for obj in objects]}


class _Table(_Converted):
    """Only the first table has column definitions. The other events of a watch do not repeat them."""

    def __init__(self, codec: Codec, form: Form, wall_clock: Callable[[], float]) -> None:
        super().__init__(codec, form)
        self._included = form.included
        self._wall_clock = wall_clock
        self._definitions: list[Object] | None = [column.definition for column in columns_of(codec.kind)]

    def convert(self, obj: Object) -> Object:
        version = obj["metadata"].get("resourceVersion")
        return self.convert_list([obj], {"resourceVersion": version} if version else {})

    def convert_list(self, objects: list[Object], metadata: Object) -> Object:
        definitions, self._definitions = self._definitions, None
        now_s = self._wall_clock()
        return {
            "kind": "Table",
            "apiVersion": self._api_version,
            "metadata": metadata,
            "columnDefinitions": definitions,
            "rows": [self._row(obj, now_s) for obj in objects],
        }

    def _row(self, obj: Object, now_s: float) -> Object:
        row: Object = {"cells": row_of(self._codec.kind, obj, now_s)}
        if conditions := row_conditions(self._codec.kind, obj):
            row["conditions"] = conditions
        match self._included:
            case "Metadata":
                row["object"] = self._metadata_of(obj)
            case "Object":
                row["object"] = obj
            case "None":
                row["object"] = None
        return row


def make_representation(form: Form, codec: Codec, wall_clock: Callable[[], float]) -> Representation:
    """Return the representation for one response. Responses do not share it."""
    if form.kind == "Table":
        return _Table(codec, form, wall_clock)
    return _Metadata(codec, form) if form.kind else Representation(codec)
