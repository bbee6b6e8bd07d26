"""An engine is one implementation of a part of a system, embedded or real. Its facts are in `ha.spec.kubernetes`."""

from __future__ import annotations

from collections.abc import Mapping
from typing import NamedTuple, Protocol, TypeVar

import msgspec

_Plan_contra = TypeVar("_Plan_contra", contravariant=True)


class Launch(NamedTuple):
    """One process. `program`: a key of `Engine.programs`."""

    process: str
    program: str
    config: msgspec.Struct


class Engine(Protocol[_Plan_contra]):
    programs: Mapping[str, str]
    """Entry points as ``module:function``, by name. That of a real program executes it."""

    def launch(self, plan: _Plan_contra, node: str) -> list[Launch]:
        """Return the processes of a node that hosts this part."""
