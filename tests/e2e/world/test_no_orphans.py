"""Two seconds after a supervisor was killed with SIGKILL, all processes of its run are gone.

The run holds processes that ignore their connection to the zygote (stuck outside their event loop, stopped),
so that only the kernel's lifeline can end them.
"""

import os
import signal
import subprocess
import sys
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
import trio

from tests.e2e.world.in_fabric import require_namespaces

SUPERVISOR = Path(__file__).with_name("supervise.py")
MARK = "HA_TEST_RUN"

pytestmark = pytest.mark.e2e


@contextmanager
def supervisor(directory: Path, network: str = "loopback") -> Iterator[tuple[subprocess.Popen, str]]:
    """Start a supervisor. Yields it, and the marker in the environment of all processes of its run."""
    mark = f"{MARK}={uuid.uuid4()}"
    environment = os.environ | dict([mark.split("=")])
    with subprocess.Popen(
        [sys.executable, str(SUPERVISOR), str(directory), network], stdout=subprocess.PIPE, env=environment
    ) as process:
        try:
            yield process, mark
        finally:
            process.kill()


def alive(mark: str) -> list[str]:
    """Pid, name and state of every living process of the run."""
    found = []
    for process in Path("/proc").iterdir():
        try:
            if process.name.isdecimal() and mark.encode() in (process / "environ").read_bytes():
                pid, name, state = (process / "stat").read_text().split()[:3]
                if state not in "ZX":
                    found.append(f"{pid} {name} {state}")
        except (FileNotFoundError, ProcessLookupError, PermissionError):
            continue
    return found


async def assert_gone_within(mark: str, limit_s: float) -> None:
    with trio.move_on_after(limit_s):
        while alive(mark):
            await trio.sleep(0.01)
    assert alive(mark) == []


@pytest.mark.parametrize("delay_s", [0.0, 0.03, 0.08, 0.15, 0.2, 0.25, 0.3, 0.4, 0.5, 0.8])
async def test_no_process_survives_a_supervisor_killed_while_it_starts(tmp_path: Path, delay_s: float) -> None:
    with supervisor(tmp_path) as (process, mark):
        await trio.sleep(delay_s)
        assert alive(mark)
        process.kill()
        await assert_gone_within(mark, 2)


@pytest.mark.parametrize("rounds", [0, 1, 2, 3, 5, 8])
async def test_no_process_survives_a_supervisor_killed_among_running_and_paused_nodes(
    tmp_path: Path, rounds: int
) -> None:
    with supervisor(tmp_path) as (process, mark):
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        for _ in range(rounds):
            assert process.stdout.readline() == b"round\n"
        before = alive(mark)
        process.kill()
        await assert_gone_within(mark, 2)
    assert len(before) >= 2, before
    if rounds:  # by then the supervisor, the zygote and at least a process on each node
        assert len(before) >= 5, before
        assert any(process.endswith(" T") for process in before), before


@pytest.mark.parametrize("moment", ["forked", "enclosed", "running"])
async def test_no_process_or_daemon_survives_a_supervisor_of_namespaces(tmp_path: Path, moment: str) -> None:
    require_namespaces()
    with supervisor(tmp_path, "namespaces") as (process, mark):
        assert process.stdout is not None
        if moment == "running":
            assert (process.stdout.readline(), process.stdout.readline()) == (b"ready\n", b"round\n")
        while len(alive(mark)) < (2 if moment == "forked" else 3):
            await trio.sleep(0.001)
        process.kill()
        await assert_gone_within(mark, 2)


async def test_no_process_survives_a_supervisor_killed_while_stopped(tmp_path: Path) -> None:
    with supervisor(tmp_path) as (process, mark):
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        process.send_signal(signal.SIGSTOP)
        process.kill()
        await assert_gone_within(mark, 2)


async def test_no_process_survives_a_supervisor_killed_while_its_zygote_is_stopped(tmp_path: Path) -> None:
    with supervisor(tmp_path) as (process, mark):
        assert process.stdout is not None
        assert process.stdout.readline() == b"ready\n"
        assert process.stdout.readline() == b"round\n"
        (zygote,) = [pid for line in alive(mark) if os.getsid(pid := int(line.split()[0])) == pid]
        os.kill(zygote, signal.SIGSTOP)
        process.kill()
        await assert_gone_within(mark, 2)


@pytest.mark.parametrize("times", [1, 2])
async def test_no_process_survives_an_interrupted_supervisor(tmp_path: Path, times: int) -> None:
    """Ctrl-C reaches only the supervisor: the run is in other process groups."""
    with supervisor(tmp_path) as (process, mark):
        assert process.stdout is not None
        for _ in range(3):
            process.stdout.readline()
        for _ in range(times):
            process.send_signal(signal.SIGINT)
            await trio.sleep(0.002)
        with trio.fail_after(5):
            await trio.to_thread.run_sync(process.wait)
        await assert_gone_within(mark, 0 if times == 1 else 2)
        assert process.returncode != 0
