"""A failure is blamed on the machine only if the machine caused it."""

from __future__ import annotations

from pathlib import Path

import pytest
from msgspec.structs import replace

from ha.experiment.command_limits import explain_ignored_error, explain_refused_write
from ha.world.real.confinement.view import Confinement
from ha.world.real.sandbox import Sandbox

SANDBOX = Sandbox(
    directory="",
    hidden=["/home/user/.kube"],
    programs={},
    writable=[],
    endangered=[],
    confinement=Confinement(writable=[], protected=[], copies=["/copy"], scratch=""),
)


@pytest.mark.parametrize(
    ("output", "limitation", "is_of_machine"),
    [
        ("rm: cannot remove '/opt/old.db': Device or resource busy", "", True),
        ("rm: cannot remove '/var/lib/etcd': Device or resource busy", "", False),
        ("touch: cannot touch '/home/user/.kube/new': Read-only file system", "", False),
        ("Error: could not open /backup/db.part (permission denied)", "no namespaces", True),
        ("Error: could not open /backup/db.part (permission denied)", "", False),
        ("sh: 1: /copy/home/bin/backup: not found", "no namespaces", True),
        ("Error: etcdserver: unhealthy cluster", "no namespaces", False),
        ("chown: changing ownership of '/var/lib/etcd': Invalid argument", "", True),
        ("chown: cannot access '/var/lib/etcd': No such file or directory", "", False),
    ],
)
def test_only_an_error_of_the_confinement_is_explained(output: str, limitation: str, *, is_of_machine: bool) -> None:
    assert bool(explain_refused_write(output, SANDBOX, limitation)) == is_of_machine


@pytest.mark.parametrize(
    ("line", "is_of_machine"),
    [
        ("rm: cannot remove '{}/named': Device or resource busy", True),
        ("line 1: cannot create {}/named/new: Read-only file system", True),
        ("line 1: cannot create {}/writable/new: Read-only file system", False),
        ("kubelet: open {}/other: read-only file system", False),
        ("checking {}/named for a read-only file system", False),
        ("ln: failed to create hard link 'a' => '{}/named': Invalid cross-device link", False),
    ],
)
def test_an_ignored_error_must_be_about_a_confined_path(tmp_path: Path, line: str, *, is_of_machine: bool) -> None:
    named, writable = tmp_path / "named", tmp_path / "writable"
    named.mkdir()
    writable.mkdir()
    plan = replace(SANDBOX.confinement, named=[str(named), str(writable)], writable=[str(writable)])
    assert bool(explain_ignored_error(line.format(tmp_path), replace(SANDBOX, confinement=plan), "")) == is_of_machine
