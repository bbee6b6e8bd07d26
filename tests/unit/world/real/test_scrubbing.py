import gzip
import os
import subprocess
import sys
from base64 import b64encode, encodebytes
from pathlib import Path

import pytest

from ha.experiment.output import Output
from ha.world.real.folders import walk_files
from ha.world.real.host_files import named_paths
from ha.world.real.scrubbing import SHARED, deletion_notes, mask_secrets, record_sources, scrub

BODY = "Ab3/" * 16
KEY = "-----BEGIN {0}-----\n{1}\n{1}\n-----END {0}-----\n".format("PRIVATE KEY", BODY)
ENCODED, SIGNATURE = b64encode(KEY.encode()).decode(), "s1-_" * 11
LOG = f"before\n{KEY}client-key-data: {ENCODED}\nBearer eyJ{'h' * 30}.eyJ{'c' * 30}.{SIGNATURE} after\n"
DISKS = {"disks/n/etcd/journal": LOG, "disks/n/p/kubeconfig": ENCODED, f"{SHARED}admin.conf": ENCODED}


def write_files(folder: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


@pytest.mark.parametrize("keep", ["", "1"])
def test_only_secrets_are_removed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, keep: str) -> None:
    monkeypatch.setenv("HA_KEEP_DISKS", keep)
    kept = {"disks/n/p/haproxy.cfg": "global", "logs/n/p.log": LOG, "mine/key": KEY}
    kept |= {"disks/m/etcd/journal": "\0", f"{SHARED}snapshot": "\0", f"{SHARED}my.key": KEY.replace("Ab3", "Cd4")}
    write_files(tmp_path, {**DISKS, **kept, "pki/ca.key": KEY})
    (tmp_path / "disks/link").symlink_to(tmp_path / "mine")
    scrub(tmp_path)
    left = {str(file.relative_to(tmp_path)) for file in walk_files(tmp_path)}
    assert left == ({*kept, *DISKS, "disks/link"} if keep else {*kept, "disks/link", "disks/deleted.json"})
    output = Output()
    output.write(LOG.encode())
    for text in ((tmp_path / "logs/n/p.log").read_text(), output.without_secrets):
        assert not any(secret in text for secret in (BODY, ENCODED, SIGNATURE))
        assert text.index("after") == LOG.index("after")


def test_a_deleted_archive_is_named_and_a_log_of_etcd_keeps_its_content(tmp_path: Path) -> None:
    wal = "disks/n/etcd/data/member/wal/0.wal"
    write_files(tmp_path, {"pki/etcd/n.key": KEY, wal: "entry", f"{SHARED}empty": ""})
    os.truncate(tmp_path / wal, 3 << 20)
    for name, text in {"keys.gz": KEY, "dump.gz": "rows"}.items():
        (tmp_path / SHARED / name).write_bytes(gzip.compress(text.encode()))
    scrub(tmp_path)
    assert {file.name for file in (tmp_path / SHARED).iterdir()} == {"empty", "dump.gz"}
    assert "keys.gz" in next(deletion_notes(tmp_path))
    assert (tmp_path / wal).read_bytes() == b"entry".ljust(3 << 20, b"\0")


def test_the_keys_are_removed_after_a_kill(tmp_path: Path) -> None:
    write_files(tmp_path, {"pki/ca.key": KEY, "disks/n/etcd/journal": "a manifest"})
    script = "from ha.world.real.scrubbing import *\nwith scrubbed(Path(sys.argv[1]), is_private=True): os._exit(0)"
    subprocess.run([sys.executable, "-c", script, tmp_path], stdout=subprocess.PIPE, check=True)  # the guard shares it
    assert not (tmp_path / "pki").exists()
    assert not (tmp_path / "disks/n/etcd/journal").exists()


@pytest.mark.parametrize("kind", ["", "RSA ", "EC ", "OPENSSH ", "ENCRYPTED "])
def test_each_kind_of_key_is_masked_in_base64(kind: str) -> None:
    key = KEY.replace("PRIVATE", f"{kind}PRIVATE").encode()
    for encoded in (b64encode(key), encodebytes(key)):
        assert encoded[90:110] not in mask_secrets(encoded)
    public = b64encode(key.replace(b"PRIVATE", b"PUBLIC"))
    assert mask_secrets(public) == public


def test_only_known_files_remain_of_a_cluster_that_got_private_files(tmp_path: Path) -> None:
    kept = {"disks/n/load-balancer/haproxy.cfg": "global", f"{SHARED}members.txt": "etcd-1"}
    deleted = {"disks/n/etcd/journal": "x", "disks/n/kubelet/volumes/haproxy.cfg": "x", f"{SHARED}snapshot": "\0"}
    write_files(tmp_path, kept | deleted)
    scrub(tmp_path, is_private=True)
    assert {str(file.relative_to(tmp_path)) for file in walk_files(tmp_path)} == {*kept, "disks/deleted.json"}
    assert f"{SHARED}snapshot" in next(deletion_notes(tmp_path, is_private=True))


@pytest.mark.parametrize("shell", ["sh", "bash"])
def test_traced_values_of_a_sourced_file_are_masked(tmp_path: Path, shell: str) -> None:
    variables = "DIR=/var/backups\nA=decoy-one\nexport A\nexport B='decoy two'\nURL=s3://me:decoy3@host\n"
    write_files(tmp_path, {"env": variables, "logs/n/p.log": ""})
    script = '. ./env; true "me:$A" "$B" $URL $DIR; MEMBER=etcd-1'
    log = tmp_path / "logs/n/p.log"
    log.write_bytes(subprocess.run([shell, "-xc", script], cwd=tmp_path, capture_output=True, check=True).stderr)
    assert "decoy" in log.read_text()
    scrub(tmp_path)
    assert "decoy" not in log.read_text()
    assert all(text in log.read_text() for text in ("DIR=/var/backups", "MEMBER=etcd-1"))


@pytest.mark.parametrize(
    "command",
    ["cp ~/conf/env saved", 'cp -r "$HOME"/conf .', "cp ${HOME}/conf/* .", 'cp "$HERE/db.env" saved', "sh ~/backup.sh"],
)
def test_copies_of_the_users_files_are_deleted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, command: str) -> None:
    run, here = tmp_path / "here/run", str(tmp_path / "here")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("HERE", here)
    write_files(tmp_path, {"conf/env": "A=1", "here/db.env": "B=2", "backup.sh": "cp ~/conf/env .", "here/out": "old"})
    write_files(run / SHARED, {"out": "new"})
    record_sources(run, named_paths(f"{command}; ls {run / SHARED}", here))
    subprocess.run(["sh", "-c", command], cwd=run / SHARED, check=True)
    scrub(run)
    assert {file.name for file in walk_files(run)} == {"out", "deleted.json"}
