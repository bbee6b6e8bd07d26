"""The fields with which a Kubernetes topology runs a user's own programs, manifests and images."""

from __future__ import annotations

from typing import Annotated, Literal, TypeAlias

import msgspec
from msgspec import Meta

from ha.spec.custom.system import Command, Probe, Template
from ha.spec.vocabulary import Name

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


class Program(msgspec.Struct, frozen=True, forbid_unknown_fields=True, kw_only=True):
    """A program of yours that runs on nodes of the cluster, such as an operator. `KUBECONFIG` makes it an
    administrator. It starts when the cluster is ready, and again when it exits. It runs with your permissions, so read
    the file as you would read a script. `command`, `env` and `ready` take the placeholders of a System.
    """

    name: Annotated[Name, Meta(description="Name of its process and its log. As a target, it selects its nodes.")]
    command: Annotated[Command, Meta(description="The program and its arguments. No shell is involved.")]
    env: Annotated[dict[str, Template], Meta(description="More environment variables, by name.")] = {}
    role: Annotated[
        Literal["control-plane", "worker"] | None,
        Meta(description="The role of its nodes. Default: worker, or control-plane if there are no workers."),
    ] = None
    count: Annotated[
        int, Meta(ge=1, le=50, description="The number of replicas. They run on the first nodes of the role, one each.")
    ] = 1
    ready: Annotated[
        Probe | None, Meta(description="Succeeds when it has started. Default: it has run for two seconds.")
    ] = None
    here: Annotated[
        _Path, Meta(description="The folder that `{here}` stands for, relative to this file. A saved scenario sets it.")
    ] = "."
    """Absolute, once the file is loaded."""
    writable: Annotated[
        list[_Path],
        Meta(description="More files and folders of your machine that it really changes, as for the step `run`."),
    ] = []


Programs: TypeAlias = Annotated[
    list[Program],
    Meta(
        max_length=100,
        description="Your own programs on the nodes. They need the real world, and imply `network: namespaces`.",
    ),
]
