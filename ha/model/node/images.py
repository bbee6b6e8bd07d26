"""The images that a Pod may use, and the command line that a container runs. Pure.

There is no registry. An image is an entry of `IMAGES`, whatever its registry, repository and tag are: ``nginx`` and
``docker.io/library/nginx:1.27`` are the same. Its programs are those of the machine, or the stand-ins of
`ha.model.node.container.programs`.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple


class UnknownImageError(Exception):
    """There is no such image."""


class Image(NamedTuple):
    """What ``ENTRYPOINT`` and ``CMD`` of a Dockerfile declare."""

    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()


_SHELL = Image(command=("sh",))
_NGINX = Image(command=("nginx", "-g", "daemon off;"))
IMAGES = {
    "agnhost": Image(entrypoint=("/agnhost",), command=("pause",)),
    "alpine": _SHELL,
    "bash": Image(command=("bash",)),
    "busybox": _SHELL,
    "curl": Image(command=("curl",)),
    "debian": Image(command=("bash",)),
    "nginx": _NGINX,
    "nginx-slim": _NGINX,
    "pause": Image(entrypoint=("/pause",)),
    "perl": Image(command=("perl", "-de0")),
    "python": Image(command=("python3",)),
    "serve-hostname": Image(entrypoint=("/agnhost", "serve-hostname")),
    "ubuntu": Image(command=("bash",)),
}


def _name(image: str) -> str:
    return image.partition("@")[0].rpartition("/")[2].partition(":")[0]


def is_known(image: str) -> bool:
    return _name(image) in IMAGES


def command_line(image: str, command: Sequence[str] | None, args: Sequence[str] | None) -> list[str]:
    """Return what a container runs. `command` and `args` are those of its manifest. Raises UnknownImageError."""
    found = IMAGES.get(_name(image))
    if found is None:
        raise UnknownImageError(
            f"image {image!r} not found: this cluster has no registry; available: {', '.join(IMAGES)}; "
            "with 'images: stand-in' in the topology, a stand-in runs in its place"
        )
    if command:
        return [*command, *(args or ())]
    return [*found.entrypoint, *(args or found.command)]
