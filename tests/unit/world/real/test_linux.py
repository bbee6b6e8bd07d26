"""Features of Linux that some builds of Python do not expose."""

from __future__ import annotations

import os
import re
import select
import signal
import subprocess
import sys
from pathlib import Path

import pytest

import ha
from ha.world.real import linux

_NOT_IN_EVERY_BUILD = re.compile(
    r"\b(os\.(pidfd_open|P_PIDFD|memfd_create|MFD_\w+|copy_file_range|RWF_\w+|unshare|setns|getrandom)"
    r"|signal\.pidfd_send_signal|fcntl\.F_\w*SEAL\w*|mmap\.MADV_FREE|select\.EPOLLEXCLUSIVE"
    r"|socket\.(TCP_NOTSENT_LOWAT|IPPROTO_MPTCP|SO_INCOMING_CPU))\b"
)


def test_a_process_is_signalled_and_awaited_through_its_pidfd() -> None:
    with subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE) as process:
        pidfd = linux.pidfd_open(process.pid)
        assert not os.get_inheritable(pidfd)
        linux.pidfd_send_signal(pidfd, signal.SIGKILL)
        assert select.select([pidfd], [], [], 60)[0] == [pidfd]
    assert process.returncode == -signal.SIGKILL
    with pytest.raises(ProcessLookupError):
        linux.pidfd_send_signal(pidfd, signal.SIGKILL)
    os.close(pidfd)
    with pytest.raises(ProcessLookupError):
        linux.pidfd_open(process.pid)


def test_no_module_uses_what_some_builds_lack() -> None:
    sources = [path for path in Path(ha.__file__).parent.rglob("*.py") if path != Path(linux.__file__)]
    assert [f"{path}: {use[0]}" for path in sources for use in _NOT_IN_EVERY_BUILD.finditer(path.read_text())] == []
