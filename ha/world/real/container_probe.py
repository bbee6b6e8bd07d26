"""Find out whether Pods can run commands on this machine, by running one in a container."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

import trio

from ha.world import ContainerSpec
from ha.world.real.container import RealContainer

_PROBE_S = 60.0


def probe() -> str | None:
    """Return why a container cannot run a command, or None."""
    try:
        with TemporaryDirectory(prefix="ha-container-") as disk:
            command = [sys.executable, "-P", "-m", __name__, disk]
            ended = subprocess.run(  # noqa: S603  (fixed)
                command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=_PROBE_S, check=False
            )
    except subprocess.TimeoutExpired:
        return f"no command started within {_PROBE_S:g} s"
    except OSError as error:
        return str(error)
    if ended.returncode:
        return ended.stderr.strip().rpartition("\n")[2] or f"exit code {ended.returncode}"
    return None


async def _run_command(disk: Path) -> int:
    container = RealContainer(disk, ContainerSpec(host_name="probe"), files={}, serve_network=os.close)
    command = await container.start(["true"], environment={"PATH": os.defpath})
    return await command.wait()


if __name__ == "__main__":
    try:
        sys.exit(trio.run(_run_command, Path(sys.argv[1])))
    except OSError as error:
        sys.exit((error.__cause__ if isinstance(error.__cause__, OSError) else error).strerror)
