"""The fields with which a Kubernetes topology runs a user's own programs, manifests and images."""

from __future__ import annotations

from typing import Annotated, Literal, TypeAlias

from msgspec import Meta

_PATHS = (
    "files or directories with Kubernetes objects, relative to this file. An object that is rejected ends the command."
)
Images: TypeAlias = Annotated[
    Literal["known", "stand-in"],
    Meta(
        description="known: only the built-in images run, and any other gives ErrImagePull. stand-in: any other image "
        "becomes a container that is ready, responds on its ports and does nothing else."
    ),
]
_Path: TypeAlias = Annotated[str, Meta(min_length=1, max_length=4096)]
TopologyManifests: TypeAlias = Annotated[
    list[_Path], Meta(description=f"What is applied before the programs start: {_PATHS}")
]
ExperimentManifests: TypeAlias = Annotated[list[_Path], Meta(description=f"What is applied before the load: {_PATHS}")]
