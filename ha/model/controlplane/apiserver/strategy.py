"""A strategy declares how one kind differs from the others. Upstream: pkg/registry/<group>/<kind>/strategy.go.

All kinds have the same life cycle: create, update, update status, delete. `Registry` implements it and calls the hooks
of the kind's `Strategy`. Hooks are pure functions on decoded objects, whose fields have the types of the schema. Hooks
without a result change the object in place.

To add a kind, declare a `Kind`, a `Strategy`, its columns in `ha.model.controlplane.apiserver.printers` and its fields
in `ha.model.controlplane.apiserver.messages`, and extract its schema (`ha.manual.schemas`).
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import TypeAlias

from ha.model.controlplane.apiserver.codec import Codec, codec_of
from ha.model.controlplane.apiserver.validation import NameRule
from ha.model.kube.errors import Cause
from ha.model.kube.kinds import Kind, Object

Fields: TypeAlias = dict[str, str]


@dataclass(frozen=True, slots=True)
class ScalePaths:
    """Where the subresource ``scale`` finds its fields in an object. The selector may be a text."""

    desired: str = ".spec.replicas"
    current: str = ".status.replicas"
    selector: str = ".spec.selector"


@dataclass(frozen=True, slots=True, kw_only=True)
class Strategy:
    kind: Kind
    name_rule: NameRule = "subdomain"

    prepare_for_create: Callable[[Object], None] = lambda _obj: None
    """Reset the fields that a client may not set."""
    default: Callable[[Object], None] = lambda _obj: None
    """Fill in missing fields on create and update."""
    validate: Callable[[Object], list[Cause]] = lambda _obj: []
    prepare_for_update: Callable[[Object, Object], None] = lambda _new, _old: None
    """Copy fields from the old object that a client may omit or may not change."""
    validate_update: Callable[[Object, Object], list[Cause]] = lambda _new, _old: []
    """Arguments: new, old."""
    validates_status: bool = False
    """Validate an update of the status like any other."""
    warn: Callable[[Object], list[str]] | None = None
    """Return warnings about an object for the client that writes it."""
    deprecation: str = ""
    """A warning for clients that read or write this version of the kind."""

    fields: Callable[[Object], Fields] = lambda _obj: {}
    """Return the selectable fields other than ``metadata.name`` and ``metadata.namespace``."""
    field_names: frozenset[str] = frozenset()
    has_field_conversion: bool = False
    """Upstream words the error for an unknown field differently for these kinds."""

    allocate: Callable[[Object], None] | None = None
    """Choose unique values. Called again if another object holds one of them."""
    claims: Callable[[Object], list[str]] = lambda _obj: []
    """Return a store key for each unique value. The key exists as long as the object holds the value."""
    deleted_with: Callable[[Object], list[str]] = lambda _obj: []
    """Return the store keys of other objects that are deleted together with this one."""
    claim_error: Callable[[str], Cause] = lambda claim: Cause.duplicate("spec", claim)
    """Return the error for a value that another object holds."""

    scale: ScalePaths = ScalePaths()

    generation: bool = False
    """Count changes of the desired state in ``metadata.generation``."""
    allow_create_on_update: bool = False
    allow_unconditional_update: bool = True
    """Accept updates without a resourceVersion."""
    grace_period_s: Callable[[Object, int | None], int] | None = None
    """Return the time between deletion and removal. The second argument is what the client requests."""
    is_held: Callable[[Object], bool] = lambda _obj: False
    """Whether something other than ``metadata.finalizers`` delays the removal of a deleted object."""
    mark_deleted: Callable[[Object], None] = lambda _obj: None
    """Change more than ``metadata`` when the removal of a deleted object is delayed."""
    returns_deleted: bool = False
    """A delete returns the object instead of a Status."""
    ttl_s: int = 0
    """Seconds until an object expires. 0: never."""

    @property
    def has_status(self) -> bool:
        return "status" in self.kind.subresources

    @property
    def codec(self) -> Codec:
        return codec_of(self.kind)

    def selectable_fields(self, obj: Object) -> Fields:
        meta = obj["metadata"]
        return {"metadata.name": meta["name"], "metadata.namespace": meta.get("namespace", ""), **self.fields(obj)}
