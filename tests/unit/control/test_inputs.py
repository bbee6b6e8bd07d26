"""A run directory holds what repeats the run, and nothing else of the user's."""

import json
import os
import shutil
from importlib.metadata import version
from pathlib import Path

import pytest
from msgspec.structs import replace

from ha.control.inputs import RunInputs
from ha.control.originals import with_originals
from ha.experiment.user_files import BYTES_MAX, UserFiles, uses_private_files
from ha.experiment.user_programs import client_options, user_versions
from ha.spec.load import load_scenario, scenario
from ha.spec.override import override
from ha.spec.problems import SpecError
from tests.unit.world.real.test_scrubbing import KEY, write_files

SYSTEM = """\
apiVersion: ha/v1
kind: System
name: mine
roles:
  server:
    count: 2
    command: ["{here}/start.sh", "--config={here}/conf/{node}.conf", "{here}/big", "{here}/tls.key", "{here}/web"]
    ready: {command: [sh, "ABSOLUTE/my probe.sh"]}
client: {type: "client:Client", options: {w: 1, password: hunter2}}
promises: [durable]
experiment:
  duration: 5s
  steps: [{run: 'sh "$HERE"/../repair.sh', target: server}]
"""
NEEDED = {
    "app/start.sh": '#!/bin/sh\ntouch "$0.started"  # see notes.txt\ncd "$(dirname "$0")"; . ./.env; python3 server.py',
    "app/server.py": "import sys\nsys.path.append(HERE / 'lib')\nimport raft\nopen(HERE / 'schema.sql')",
    "app/client.py": "import json, trio\nfrom wire import frames",
    "app/wire/frames.py": "from .codec import *",
    **dict.fromkeys(["app/wire/__init__.py", "app/wire/codec.py", "app/lib/raft.py"], ""),
    **dict.fromkeys(["app/conf/server-1.conf", "app/conf/server-2.conf", "app/my probe.sh", "repair.sh"], ""),
}
NAMED = ["app/schema.sql", "app/web/a"]
UNRELATED = ["app/notes.txt", "app/wire/unused.py", "app/conf/production.conf", "app/lib/other.py", "diary"]


@pytest.fixture
def file(tmp_path: Path) -> Path:
    app = tmp_path / "my project/app"
    others = {"app/.env": "", "app/big": "", "app/tls.key": KEY, "app/s.yaml": SYSTEM.replace("ABSOLUTE", str(app))}
    write_files(app.parent, NEEDED | dict.fromkeys(NAMED + UNRELATED, "") | others)
    os.truncate(app / "big", BYTES_MAX + 1)
    (app / "start.sh").chmod(0o755)
    (app / "web/link").symlink_to(app.parent / "diary")
    return app / "s.yaml"


def test_a_moved_directory_needs_only_the_files_that_it_lists(file: Path, tmp_path: Path) -> None:
    inputs = RunInputs([file], scenario(file))
    inputs.save(tmp_path / "run", 7)
    assert inputs.record.files == sorted([*NEEDED, "app/s.yaml"])
    missing = {".env", "big", "tls.key", "web", "schema.sql"}
    assert {Path(name).name for name in inputs.record.left_out} == missing
    shutil.rmtree(file.parents[1])
    moved = (tmp_path / "run").rename(tmp_path / "moved")
    with pytest.raises(SpecError) as refusal:
        scenario(moved / "repeat.yaml")
    assert {problem.field for problem in refusal.value.problems} == {f"needs.inputs/app/{name}" for name in missing}
    write_files(moved / "inputs/app", {".env": "", "big/a": "", "tls.key": KEY, "web/a": "", "schema.sql": ""})
    again = scenario(moved / "repeat.yaml")
    assert (again.seed, again.topology.system.here) == (7, str(moved / "inputs/app"))
    assert "my project" not in repr(again)
    assert os.access(moved / "inputs/app/start.sh", os.X_OK)
    assert set(RunInputs([], again).record.files) == set(NEEDED)


def test_only_an_experiment_with_steps_may_omit_its_faults(file: Path) -> None:
    assert scenario(file).experiment.faults == []
    file.write_text(file.read_text().partition("  steps:")[0])
    with pytest.raises(SpecError, match=r"experiment\.faults"):
        scenario(file)


def test_the_options_of_the_command_are_repeated(tmp_path: Path) -> None:
    loaded = load_scenario("restore-from-snapshot")
    spec = override(loaded.scenario, real=True, seed=3)
    RunInputs(loaded.files, spec).save(tmp_path, 3)
    again = scenario(tmp_path / "repeat.yaml")
    assert again.topology == spec.topology != loaded.scenario.topology
    assert replace(again.experiment, topologies=[]) == replace(spec.experiment, topologies=[])


def test_versions_are_found_without_starting_a_program(file: Path, tmp_path: Path) -> None:
    write_files(tmp_path, {"env/bin/mongod": "", "env/conda-meta/mongodb-8.0.4-h1_0.json": '["bin/mongod"]'})
    topology = scenario(file).topology
    found = user_versions(topology, [tmp_path / "env/bin/mongod"])
    assert found.keys() == {"mongod", "start.sh", "sh", "import trio"}
    assert (found["mongod"], found["import trio"]) == ("mongodb 8.0.4", f"trio {version('trio')}")
    assert "sha256" in found["start.sh"]
    assert not file.with_name("start.sh.started").exists()
    assert client_options(topology) == {"w": "1", "password": "hidden"}


@pytest.mark.parametrize(
    ("script", "copied", "listed"),
    [
        ("cp /etc/kubernetes/admin.conf admin.conf; etcdctl snapshot save snapshot.db", "", ""),
        ("OUT=/var/backups; cd $OUT; cp admin.conf $OUT/snapshot.db; rm $OUT/*", "", ""),
        ('etcdctl snapshot save "$HERE/snapshot.db"', "", "snapshot.db"),
        ("kubectl --kubeconfig=${HERE}/admin.conf get pods", "", "admin.conf"),
        ('cd "$(dirname "$0")"\ncat <<END\n./admin.conf\nEND', "", "admin.conf"),
        ('. "$HERE/passwords.sh"', "", "passwords.sh"),
        ('cp "$HERE/tool" \\\r\n $HERE/passwords.sh /tmp', "", "tool passwords.sh"),
        ("tar cf all.tar $HERE/backups $HERE/*.db", "", "backups snapshot.db"),
        ("node --env-file $HERE/admin.conf", "", "admin.conf"),
        ("python3 - < $HERE/admin.conf", "", "admin.conf"),
        ("python3 - $HERE/admin.conf", "", "admin.conf"),
        ("cd $HERE; ls backups *.db; case $1 in *) ;; esac", "", "backups snapshot.db"),
        ("# $HERE/tool", "", ""),
        ("if A=1 sudo timeout 5 $HERE/tool $HERE/admin.conf; then :; fi", "tool", "admin.conf"),
        ('DIR="$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)"\necho "$($DIR/tool)"', "tool", ""),
        ("bash -ec 'cd $HERE && python3 -u job.py'", "job.py", "admin.conf"),
        ("SELF=$(realpath $0); DIR=$(dirname $SELF); cd $DIR >/dev/null; ./tool admin.conf", "tool", "admin.conf"),
        ("node $HERE/job.js", "job.js", "admin.conf"),
        ('exec "${0%/*}"/tool', "tool", ""),
    ],
)
def test_a_script_adds_only_what_it_runs(tmp_path: Path, script: str, copied: str, listed: str) -> None:
    data = dict.fromkeys(["admin.conf", "snapshot.db", "passwords.sh", "backups/old"], "")
    write_files(tmp_path, data | {"main.sh": script, "tool": "#!/bin/sh", "job.py": "open('admin.conf')"})
    write_files(tmp_path, {"job.js": "read(path.join(__dirname, 'admin.conf'))"})
    files = UserFiles()
    files.add_script('sh "$HERE/main.sh"', tmp_path)
    files.follow()
    assert {file.name for file in files.contents} == {"main.sh", *copied.split()}
    assert {file.name for file in files.missing} == set(listed.split())


@pytest.mark.parametrize("home", ["~", '"$HOME"', "${HOME}"])
def test_a_file_in_the_home_directory_is_listed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, home: str) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    write_files(tmp_path, {"secret.yaml": ""})
    files = UserFiles()
    files.add_script(f"kubectl apply -f {home}/secret.yaml >{home}/new.log", tmp_path / "here")
    assert (files.contents, list(files.left_out)) == ({}, [tmp_path / "secret.yaml"])


def test_a_repetition_uses_the_originals_and_neither_stores_nor_changes_them(
    file: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    first = RunInputs([], scenario(file))
    first.save(tmp_path / "1", 7)
    write_files(file.parent, {"tls.key": "decoy", ".env": "decoy"})
    for old, new in ("12", "23"):
        loaded = load_scenario(tmp_path / old / "repeat.yaml", uses_originals=True)
        with with_originals(loaded.scenario, loaded.given) as (again, sources):
            inputs = RunInputs([], again, sources)
            inputs.save(tmp_path / new, 7)
            here = Path(again.topology.system.here)
            assert (here / ".env").read_text() == "decoy"
            write_files(here, {".env": "changed", "web/link": "changed"})
        assert not here.exists()
        assert (inputs.record.files, inputs.record.left_out.keys()) == (
            first.record.files,
            first.record.left_out.keys(),
        )
        assert str(file.with_name(".env")) in capsys.readouterr().err
    assert (file.parents[1] / "diary").read_text() == ""
    assert not [path for path in tmp_path.glob("[123]/**/*") if path.is_file() and "decoy" in path.read_text()]
    with pytest.raises(SpecError, match="ha run"):
        scenario(tmp_path / "3/repeat.yaml")
    file.with_name(".env").unlink()
    with pytest.raises(SpecError, match=r"\.env"):
        load_scenario(tmp_path / "3/repeat.yaml", uses_originals=True)


def _runbook(folder: Path, step: str) -> Path:
    head = "apiVersion: ha/v1\nkind: Experiment\nname: e\nclaim: It works.\ntopologies: [etcd-single]\nduration: 2s\n"
    write_files(folder, {"e.yaml": f"{head}workloads: [{{type: put, clients: 1, rate: 5}}]\nsteps: [{step}]"})
    return folder / "e.yaml"


@pytest.mark.parametrize(
    ("script", "is_private"),
    [
        ("kubectl apply -f OTHER", True),
        ("cat OTHER/*.yaml", True),
        ("cd ~; kubectl apply -f secret.yaml", True),
        ("kubectl apply -f $HERE", True),
        ("cd $HERE; kubectl apply -f m", True),
        ("cd $HERE; cat *.db", True),
        ("sh $HERE/m/job.sh; kubectl apply -f $HERE/m", True),
        ("cat $HERE/a.db", True),
        ("etcdctl snapshot save $HERE/new.db >OTHER/new.log", False),
        ("sh $HERE/m/job.sh; ls m *.db /etc >/dev/null", False),
        ("etcdctl --endpoints https://$ADDRESS:2379 get / --prefix", False),
    ],
)
def test_whatever_a_runbook_names_may_reach_the_disks(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, script: str, *, is_private: bool
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path / "other"))
    write_files(tmp_path, dict.fromkeys(["other/secret.yaml", "here/m/secret.yaml", "here/m/job.sh", "here/a.db"], ""))
    spec = scenario(_runbook(tmp_path / "here", json.dumps({"run": script.replace("OTHER", str(tmp_path / "other"))})))
    assert uses_private_files([spec.topology], [spec.experiment]) == is_private


def test_a_repetition_has_the_folder_into_which_a_step_writes(tmp_path: Path) -> None:
    write_files(tmp_path, {"out/old.db": ""})
    file = _runbook(tmp_path, "{run: cp a $HERE/out/new.db; mkdir $HERE/new; cp a $HERE/new/a}")
    RunInputs([], scenario(file)).save(tmp_path / "run", 7)
    assert [path.name for path in (tmp_path / "run/inputs").rglob("*")] == ["out"]


def test_a_bare_tilde_is_explained(tmp_path: Path) -> None:
    with pytest.raises(SpecError, match='"~"'):
        scenario(_runbook(tmp_path, "{run: ls, writable: [~]}"))
