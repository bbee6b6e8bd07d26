"""The advice for machines that refuse namespaces, from their settings."""

from __future__ import annotations

import errno
import shlex
from pathlib import Path

import pytest

from ha.world.real.namespaces.refusals import advise, apparmor_command

APPARMOR = "proc/sys/kernel/apparmor_restrict_unprivileged_userns"


@pytest.mark.parametrize(
    ("code", "files", "advised", "not_advised"),
    [
        (errno.EPERM, {APPARMOR: "1"}, "kernel.apparmor_restrict_unprivileged_userns=0", "container"),
        (errno.EPERM, {APPARMOR: "0", ".dockerenv": ""}, "--security-opt systempaths=unconfined", "sysctl"),
        (errno.EPERM, {"proc/sys/kernel/unprivileged_userns_clone": "0"}, "userns_clone=1", "apparmor"),
        (errno.ENOSPC, {"proc/sys/user/max_user_namespaces": "0"}, "user.max_user_namespaces=", "max_net"),
        (errno.EOPNOTSUPP, {APPARMOR: "1"}, "modprobe veth", "apparmor"),
    ],
)
def test_advice_names_the_obstacle(
    code: int, files: dict[str, str], advised: str, not_advised: str, tmp_path: Path
) -> None:
    for name, text in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{text}\n")
    advice = advise(code, "veth", tmp_path)
    assert advised in advice
    assert not_advised not in advice


def test_the_apparmor_profile_names_one_launcher_and_is_offered_only_where_it_helps(tmp_path: Path) -> None:
    launcher = Path("/home/o'b */bin/ha")
    assert apparmor_command(launcher, tmp_path) is None
    (tmp_path / APPARMOR).parent.mkdir(parents=True)
    (tmp_path / APPARMOR).write_text("1\n")
    profile = shlex.split(apparmor_command(launcher, tmp_path))[2]
    assert profile.endswith(r'"/home/o\x27b\x20\x2a/bin/ha" flags=(unconfined) { userns, }')
