from __future__ import annotations

import pytest

from ha.model.node.images import IMAGES, UnknownImageError, command_line


@pytest.mark.parametrize(
    "image", ["busybox", "busybox:1.36", "docker.io/library/busybox", "localhost:5000/busybox:1", "busybox@sha256:0a"]
)
def test_registry_tag_and_digest_do_not_matter(image: str) -> None:
    assert command_line(image, None, None) == ["sh"]


@pytest.mark.parametrize(
    ("command", "args", "expected"),
    [
        (None, None, ["/agnhost", "pause"]),
        (None, ["netexec"], ["/agnhost", "netexec"]),
        (["sleep"], None, ["sleep"]),
        (["sleep"], ["1"], ["sleep", "1"]),
    ],
)
def test_command_replaces_entrypoint_and_default_arguments(
    command: list[str] | None, args: list[str] | None, expected: list[str]
) -> None:
    assert command_line("agnhost:2.40", command, args) == expected


def test_unknown_image_names_the_available_ones() -> None:
    with pytest.raises(UnknownImageError) as caught:
        command_line("redis:7", ["redis-server"], None)
    assert all(name in str(caught.value) for name in IMAGES)
