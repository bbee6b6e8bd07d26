"""The unmodified etcdctl on our members: it prints what it prints for a real etcd, also while a leader is down."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest
import trio

from tests.e2e.cli.ha import COMMAND, ha, wait_gone
from tests.e2e.model.etcd.real_etcd import etcd_binary, our_member, real_etcd
from tests.programs import require

pytestmark = [pytest.mark.e2e, pytest.mark.timeout(200)]


def start(endpoints: str, *arguments: str) -> subprocess.Popen[str]:
    command = [str(require(Path(etcd_binary()).with_name("etcdctl"))), *arguments]
    environment = os.environ | {"ETCDCTL_ENDPOINTS": endpoints}
    pipe = subprocess.PIPE
    return subprocess.Popen(command, env=environment, stdin=pipe, stdout=pipe, stderr=pipe, text=True)


def etcdctl(endpoints: str, *arguments: str, stdin: str = "") -> str:
    """Return what etcdctl prints, with its errors but without their log lines."""
    with start(endpoints, *arguments) as process:
        output, errors = process.communicate(stdin, timeout=20)
    return output + "".join(line for line in errors.splitlines(keepends=True) if not line.startswith("{"))


@contextmanager
def running(endpoints: str, *arguments: str) -> Iterator[subprocess.Popen[str]]:
    """Run etcdctl at most until the end of the context."""
    with start(endpoints, *arguments) as process:
        try:
            yield process
        finally:
            process.terminate()


COMMANDS: list[tuple[str, str]] = [
    ("put foo 1", ""),
    ("put foo", "from stdin"),
    ("put foo2 2 --prev-kv", ""),
    ("put foo 3 --prev-kv", ""),
    ("put no --ignore-value", ""),
    ("get foo", ""),
    ("get no", ""),
    ("get foo --prefix", ""),
    ("get foo --prefix --rev 2", ""),
    ("get foo --prefix --rev 99", ""),
    ("get foo --prefix --keys-only --order DESCEND --sort-by VERSION", ""),
    ("get foo --prefix --limit 1 -w json", ""),
    ("get foo --prefix -w fields", ""),
    ("get foo --count-only -w fields", ""),
    ("get foo --from-key --consistency s --print-value-only", ""),
    ("del foo2 --prev-kv", ""),
    ("del no", ""),
    ("txn", 'mod("foo") > "2"\nvalue("foo") = "3"\n\nput a 1\nget foo\n\nput a 2\n\n'),
    ("txn -w json", 'create("foo") = "0"\n\nput a 3\n\nget a\ndel foo --prefix\nput b 4\n\n'),
    ("txn", "\nput a 1\nput a 2\n\n\n"),
    ("get a --from-key -w json", ""),
    ("compaction 4", ""),
    ("compaction 4", ""),
    ("get a --rev 3", ""),
    ("lease list", ""),
    ("lease revoke 1234", ""),
    ("lease timetolive 1234", ""),
    ("lease keep-alive --once 1234", ""),
    ("put a 1 --lease 1234", ""),
    ("lock a echo inside", ""),
    ("alarm list", ""),
    ("alarm disarm", ""),
    ("auth status", ""),
    ("user list", ""),
    ("role list", ""),
    ("member list -w table", ""),
    ("endpoint status -w table", ""),
    ("endpoint health", ""),
    ("endpoint hashkv -w json", ""),
    ("defrag", ""),
]


def comparable(text: str) -> str:
    """Replace ids, versions, sizes, terms and times, whose values may differ."""
    text = re.sub(r"\b[0-9a-f]{15,20}\b|127\.[0-9.]+(:\d+)?|\d+(\.\d+)?(ms|µs| [kM]?B)\b|3\.5\.\d", "X", text)
    text = re.sub(r'"(cluster_id|member_id|raft_term|hash)":\d+|"(ClusterID|MemberID|RaftTerm)" : \d+', "X", text)
    text = re.sub(r"(\| +(true|false) \| +false) .*", r"\1", text)  # term and index in the log
    return re.sub(r"[ -]+", " ", text)


async def test_output_equals_that_for_a_real_etcd(tmp_path: Path) -> None:
    fast = our_member(tmp_path, heartbeat_s=0.02, election_s=0.2)
    async with real_etcd(tmp_path) as theirs, fast as ours:
        for arguments, stdin in COMMANDS:
            printed = [
                comparable(await trio.to_thread.run_sync(partial(etcdctl, str(one), *arguments.split(), stdin=stdin)))
                for one in (ours, theirs)
            ]
            assert printed[0] == printed[1], arguments


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A home directory with a cluster of three members, which is stopped at the end."""
    path = tmp_path_factory.mktemp("home")
    done = ha("up", "etcd-3", home=path)
    assert done.returncode == 0, done.stderr
    yield path
    ha("down", "--all", home=path)
    assert wait_gone(path, within_s=2) == []


@pytest.fixture(scope="module")
def variables(home: Path) -> dict[str, str]:
    """The variables that ``ha status`` prints."""
    return dict(re.findall(r"(ETCDCTL_[A-Z]+)=(\S+)", ha("status", home=home).stdout))


@pytest.fixture
def endpoints(variables: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> str:
    """The members. Their certificates are in the environment."""
    for name, value in variables.items():
        monkeypatch.setenv(name, value)
    return variables["ETCDCTL_ENDPOINTS"]


def test_all_members_agree(endpoints: str) -> None:
    assert etcdctl(endpoints, "put", "a", "1") == "OK\n"
    hashes = json.loads(etcdctl(endpoints, "endpoint", "hashkv", "-w", "json"))
    assert len({one["HashKV"]["hash"] for one in hashes}) == 1
    statuses = json.loads(etcdctl(endpoints, "endpoint", "status", "-w", "json"))
    assert len({one["Status"]["header"]["member_id"] for one in statuses}) == 3
    assert len({one["Status"]["leader"] for one in statuses}) == 1
    assert etcdctl(endpoints, "endpoint", "health").count("is healthy") == 3


def test_lock_waits_for_its_holder(endpoints: str) -> None:
    with running(endpoints, "lock", "mutex") as holder:
        assert holder.stdout.readline().startswith("mutex/")
        with running(endpoints, "lock", "mutex", "echo", "mine") as second:
            with pytest.raises(subprocess.TimeoutExpired):
                second.wait(1)
            holder.terminate()
            assert second.stdout.readline() == "mine\n"


def test_election_is_observed(endpoints: str) -> None:
    with running(endpoints, "elect", "office", "candidate") as candidate:
        assert candidate.stdout.readline().startswith("office/")
        with running(endpoints, "elect", "--listen", "office") as observer:
            assert observer.stdout.readline().startswith("office/")
            assert observer.stdout.readline() == "candidate\n"


def read_puts(watch: subprocess.Popen[str], until: str) -> list[str]:
    """Read the keys that were put, up to a key or to the end of the watch."""
    keys = [""]
    while keys[-1] != until and (event := watch.stdout.readline()):
        assert event == "PUT\n"
        keys.append(watch.stdout.readline().strip())
        assert watch.stdout.readline() == "v\n"
    return keys[1:]


@contextmanager
def leader_down(home: Path) -> Iterator[None]:
    command = [*COMMAND, "chaos", "kill", "etcd-leader"]
    with subprocess.Popen(command, env=os.environ | {"HOME": str(home)}, stdout=subprocess.PIPE, text=True) as fault:
        try:
            assert fault.stdout.readline().startswith("kill etcd-leader")
            yield
        finally:
            fault.send_signal(signal.SIGINT)
            printed = fault.communicate()[0]
    assert "undo" in printed


def test_clients_continue_while_the_node_of_the_leader_is_down(endpoints: str, home: Path) -> None:
    """Each put is a new client, which chooses a member. The watch and the renewal of the lease change members.

    A watch ends if its next member has no leader, with a real etcd as well. Then another one reads all changes again.
    """
    lease = etcdctl(endpoints, "lease", "grant", "5").split()[1]
    watch_all = partial(running, endpoints, "watch", "--prefix", "k/", "--rev", "1")
    with running(endpoints, "lease", "keep-alive", lease), watch_all() as watch:
        written, attempts = [], 0
        with leader_down(home):
            while len(written) < 10:
                attempts += 1
                assert attempts < 20, "only the puts during the election may fail"
                key = f"k/{attempts:04}"
                if etcdctl(endpoints, "put", key, "v", "--lease", lease) == "OK\n":
                    written.append(key)
        watched = read_puts(watch, until=written[-1])
        if written[-1] not in watched:
            assert "no leader" in watch.stderr.read()
            with watch_all() as again:
                watched = read_puts(again, until=written[-1])
    unknown = set(watched) - set(written)
    assert [key for key in watched if key not in unknown] == written
    assert len(unknown) <= attempts - len(written)
    assert set(written) <= set(etcdctl(endpoints, "get", "--prefix", "k/", "--keys-only").split())
