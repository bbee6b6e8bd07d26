"""The command line of the real etcd."""

from __future__ import annotations

import subprocess

import msgspec
import pytest
import trio

from ha.model.etcd import real_etcd
from ha.world import Credentials
from tests.e2e.model.etcd.real_etcd import etcd_binary
from tests.unit.model.etcd.test_real_etcd import CONFIG, TLS

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize("tls", [None, TLS], ids=["plain", "tls"])
def test_real_etcd_accepts_every_flag(tls: Credentials | None) -> None:
    config = msgspec.structs.replace(CONFIG, binary=etcd_binary(), tls=tls)
    command = [*real_etcd.arguments(config, trio.run(real_etcd.read_version, config.binary)), "--version"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=20, check=False)
    assert done.returncode == 0, done.stderr
