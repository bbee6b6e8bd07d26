"""``ha install`` without apt, against a signed mirror of Debian that the tests build."""

from __future__ import annotations

import hashlib
import io
import lzma
import platform
import shutil
import subprocess
import tarfile
from pathlib import Path

import pytest

from ha.cli.main import main
from ha.world.real.installation.debian.index import Index
from ha.world.real.installation.debian.mirror import DEBIAN_KEYS
from ha.world.real.installation.debian.suite import SUITES
from tests.e2e.cli.test_install import Channel, channel, contents, use_repository
from tests.e2e.cli.test_packages import output_of, write_system
from tests.programs import require_package

__all__ = ["channel"]
pytestmark = pytest.mark.program

Member = tuple[str, bytes, str]
"""Its path, its type, and its text or the target of its link."""
INDEX = "main/binary-amd64/Packages.xz"


def script(path: str, commands: str) -> Member:
    return path, tarfile.REGTYPE, f"#!/bin/sh\n{commands}\n"


def package_of(*members: Member) -> bytes:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:xz", preset=0) as archive:
        for path, kind, text in members:
            member = tarfile.TarInfo(path)
            member.type = kind
            member.mode = 0o4755
            if member.isfile():
                member.size = len(text)
            else:
                member.linkname = text
            archive.addfile(member, io.BytesIO(text.encode()))
    parts = {b"debian-binary": b"2.0\n", b"control.tar": b"odd", b"data.tar.xz": data.getvalue()}
    return b"!<arch>\n" + b"".join(
        b"%-48b%-10d`\n%b%b" % (name, len(part), part, b"\n" * (len(part) % 2)) for name, part in parts.items()
    )


class Mirror:
    def __init__(self, directory: Path) -> None:
        require_package("pysequoia")
        import pysequoia  # noqa: PLC0415  (an extra)

        self.openpgp = pysequoia
        self.key = pysequoia.Tsk.generate("mirror")
        self.directory = directory
        self._indexes = dict.fromkeys(SUITES, "")

    def add(self, codename: str, name: str, version: str, *members: Member, depends: str = "") -> None:
        data, path = package_of(*members), f"pool/{codename}/{name}.deb"
        self._write(path, data)
        self._indexes[codename] += (
            f"Package: {name}\nVersion: {version}\nDepends: {depends}\n"
            f"Filename: {path}\nSize: {len(data)}\nSHA256: {hashlib.sha256(data).hexdigest()}\n\n"
        )
        index = lzma.compress(self._indexes[codename].encode(), preset=0)
        self._write(f"dists/{codename}/{INDEX}", index)
        release = f"Codename: {codename}\nSHA256:\n {hashlib.sha256(index).hexdigest()} {len(index)} {INDEX}\n"
        signed = self.openpgp.sign(self.key.signer(), release.encode(), mode=self.openpgp.SignatureMode.CLEAR)
        self._write(f"dists/{codename}/InRelease", signed)

    def _write(self, path: str, data: bytes) -> None:
        (self.directory / path).parent.mkdir(parents=True, exist_ok=True)
        (self.directory / path).write_bytes(data)


@pytest.fixture
def mirror(channel: Channel, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Mirror:
    """Debian 13 has db 2.0. Debian 12 has db 1.0, which needs a library."""
    mirror = Mirror(channel.directory / "debian")
    mirror.add("trixie", "db", "2.0-1", script("./usr/bin/db", "echo two"))
    mirror.add("bookworm", "db", "5:1.0-1", script("./usr/bin/db", "/usr/lib/db.so"), depends="libdb (>= 1)")
    mirror.add("bookworm", "libdb", "1.0-1", script("./usr/lib/db.so", "echo one$LD_LIBRARY_PATH"))
    (tmp_path / "keys").write_text(str(mirror.key.extract_certificate()))
    monkeypatch.setenv("HA_DEBIAN_KEYRING", str(tmp_path / "keys"))
    monkeypatch.setenv("HA_DEBIAN_MIRROR", f"{channel.url}/debian/")
    monkeypatch.delenv("LD_LIBRARY_PATH", raising=False)
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")
    return mirror


def system_with(item: str, tmp_path: Path) -> str:
    return write_system(tmp_path, ["db"], packages={"debian": [item]})


@pytest.mark.parametrize(("item", "output"), [("db", "two"), ("db=1", "one")])
def test_the_newest_release_with_the_version_supplies_it(mirror, tmp_path, item, output) -> None:
    file = system_with(item, tmp_path)
    assert (main(["install", file]), output_of(file)) == (0, output)
    assert next(tmp_path.glob("ha/programs/debian/*/usr/bin/db")).stat().st_mode & 0o7777 == 0o755


def test_a_mirror_supplies_the_version_that_apt_lacks(mirror, channel, tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("PATH", "/usr/bin:/bin")
    use_repository({"db": ("usr/bin/db", "#!/bin/sh\necho apt\n")}, tmp_path, monkeypatch)
    monkeypatch.setenv("HA_DEBIAN_MIRROR", f"{channel.url}/debian")
    for item, output in (("db=2", "apt"), ("db=1", "one")):
        file = system_with(item, tmp_path)
        assert (main(["install", file]), output_of(file)) == (0, output)


def test_the_oldest_release_that_fits_supplies_a_program(mirror, tmp_path) -> None:
    for codename, version in (("bookworm", "2.6.12"), ("trixie", "3.0.11")):
        mirror.add(codename, "haproxy", version, script("usr/sbin/haproxy", f"echo HAProxy version {version}"))
    assert main(["install", "haproxy"]) == 0
    assert b"2.6.12" in subprocess.check_output([tmp_path / "ha/programs/haproxy/2.6.12/bin/haproxy"])


@pytest.mark.parametrize(
    ("path", "change", "reason"),
    [
        ("pool/trixie/db.deb", lambda data: data.replace(b"odd", b"new"), "SHA-256"),
        ("pool/trixie/db.deb", lambda data: data[:-9], "ended after"),
        ("pool/trixie/db.deb", lambda data: data + b"\n", "more than"),
        ("pool/trixie/db.deb", lambda _: b"", "404"),
        (f"dists/trixie/{INDEX}", lambda data: data[::-1], "SHA-256"),
        ("dists/trixie/InRelease", lambda data: data.replace(b"Codename", b"Label: a\nCodename"), "signature"),
        ("dists/trixie/InRelease", lambda data: data[:-80], "signature"),
        ("dists/trixie/InRelease", lambda data: data.partition(b"\n\n")[2].partition(b"-----")[0], "signature"),
        ("dists/trixie/InRelease", lambda _: b"<html>Log in</html>", "signature"),
    ],
)
def test_a_changed_file_is_rejected_and_no_older_release_stands_in(mirror, tmp_path, capsys, path, change, reason):
    file = mirror.directory / path
    file.write_bytes(change(file.read_bytes()))
    assert (main(["install", system_with("db", tmp_path)]), contents(tmp_path)) == (3, [])
    assert reason in capsys.readouterr().err


def test_by_default_only_debians_keys_count(mirror, tmp_path, monkeypatch) -> None:
    monkeypatch.delenv("HA_DEBIAN_KEYRING")
    assert (main(["install", system_with("db", tmp_path)]), contents(tmp_path)) == (3, [])
    names = [str(key.user_ids[0]) for key in mirror.openpgp.Cert.split_file(str(DEBIAN_KEYS))]
    assert {name.partition("/")[2].partition(")")[0] for name in names} == set(SUITES)


def test_the_signature_of_another_release_does_not_count(mirror, tmp_path) -> None:
    shutil.copytree(mirror.directory / "dists/bookworm", mirror.directory / "dists/trixie", dirs_exist_ok=True)
    assert (main(["install", system_with("db", tmp_path)]), contents(tmp_path)) == (3, [])


def test_text_outside_of_the_signature_does_not_count(mirror, tmp_path) -> None:
    release = mirror.directory / "dists/trixie/InRelease"
    signed = release.read_bytes()
    mirror.add("trixie", "extra", "1", script("usr/bin/db", ""))
    unsigned = release.read_bytes().partition(b"\n\n")[2].partition(b"-----")[0]
    release.write_bytes(unsigned + signed + unsigned)
    assert (main(["install", system_with("extra", tmp_path)]), contents(tmp_path)) == (3, [])


@pytest.mark.parametrize("way", ["absolute", "parent", "linked folder", "hard link", "linked file"])
def test_a_package_changes_nothing_outside_of_its_folder(mirror, tmp_path, way) -> None:
    (decoy := tmp_path / "decoy").write_text("kept")
    members = {
        "absolute": [script(str(decoy), "")],
        "parent": [script(f"{'../' * 30}{decoy}", "")],
        "linked folder": [("link", tarfile.SYMTYPE, str(tmp_path)), script("link/decoy", "")],
        "hard link": [("link", tarfile.LNKTYPE, str(decoy)), script("link", "")],
        "linked file": [("link", tarfile.SYMTYPE, str(decoy)), script("link", "")],
    }
    mirror.add("trixie", "bad", "1", *members[way])
    assert main(["install", system_with("bad", tmp_path)]) == (0 if way == "linked file" else 3)
    assert decoy.read_text() == "kept"


def test_a_release_that_has_left_the_mirror_comes_from_the_archive(mirror, channel, tmp_path, monkeypatch, capsys):
    shutil.copytree(mirror.directory, channel.directory / "old")
    shutil.rmtree(mirror.directory / "dists/bookworm")
    file = system_with("db=1", tmp_path)
    assert main(["install", file]) == 2
    assert "archive" in capsys.readouterr().err
    monkeypatch.setenv("HA_DEBIAN_MIRROR", f"{channel.url}/debian {channel.url}/old")
    assert (main(["install", file]), output_of(file)) == (0, "one")


def test_a_proxy_is_used_and_named_without_its_password(mirror, channel, tmp_path, monkeypatch, capsys) -> None:
    """As a proxy, the channel has no file."""
    monkeypatch.setenv("http_proxy", f"http://user:secret@127.0.0.1:{channel.server_port}")
    monkeypatch.setenv("no_proxy", "")
    file = system_with("db", tmp_path)
    assert main(["install", file]) == 2
    assert channel.requests[0].startswith("http://")
    errors = capsys.readouterr().err
    assert "http_proxy" in errors
    assert "secret" not in errors
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    assert main(["install", file]) == 0


@pytest.mark.parametrize("url", ["", "debian", "http://[", "http://user:secret@127.0.0.1/debian"])
def test_a_missing_or_bad_mirror_is_bad_input(mirror, tmp_path, monkeypatch, capsys, url) -> None:
    monkeypatch.setenv("HA_DEBIAN_MIRROR", url)
    assert main(["install", system_with("db", tmp_path)]) == 2
    assert "HA_DEBIAN_MIRROR" in capsys.readouterr().err


@pytest.mark.parametrize("name", ["missing", "s.yaml"])
def test_a_keyring_without_keys_is_bad_input(mirror, tmp_path, monkeypatch, name) -> None:
    monkeypatch.setenv("HA_DEBIAN_KEYRING", str(tmp_path / name))
    assert main(["install", system_with("db", tmp_path)]) == 2


@pytest.mark.parametrize(("named", "added"), [(["db"], {"lib", "jre", "gawk"}), (["db", "jdk"], {"lib", "gawk"})])
def test_dependencies_follow_alternatives_providers_and_cycles(named: list[str], added: set[str]) -> None:
    fields = {
        "db": "Pre-Depends: gone | lib:any (>= 1)\nDepends: adduser,\n jre | java\nRecommends: jdk",
        "lib": "Depends: db, awk",
        "gawk": "Provides: awk (= 1)",
        "jre": "Provides: java",
        "jdk": "Provides: java",
    }
    index = Index("".join(f"Package: {name}\n{text}\nSize: 1\nSHA256: {'0' * 64}\n\n" for name, text in fields.items()))
    assert {entry.name for entry in index.closure(named)} == {*named, *added}
