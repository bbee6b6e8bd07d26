"""The imports of earlier releases work. `modules` explains how a release is recorded."""

import pickle
import subprocess
import sys
from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name

import pytest
from pysyncobj import serializer

from ha.bench import sampler
from ha.model.raft.adapter import Peer
from ha.moved import MOVED, NAMES
from tests.compatibility.test_interface import RELEASES, removals


def python(*arguments: str | Path) -> str:
    done = subprocess.run([sys.executable, "-P", *arguments], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr) == (0, ""), done.stderr
    return done.stdout


@pytest.mark.slow
@pytest.mark.parametrize("record", sorted(RELEASES.glob("*/modules.txt")), ids=lambda path: path.parent.name)
def test_every_module_and_name_imports_in_a_new_process(record: Path) -> None:
    gone = python(Path(__file__).with_name("old_imports.py"), record)
    assert set(gone.split()) == removals(record.with_name("removed-internals.txt"))


def test_an_old_name_gives_the_same_object() -> None:
    for old, new in MOVED.items():
        assert import_module(old) is import_module(new)
    for old, new, names in NAMES:
        for spellings in (name.split("=") for name in names.split()):
            assert resolve_name(f"{old}:{spellings[0]}") is resolve_name(f"{new}:{spellings[-1]}")


def test_an_old_path_hides_no_file() -> None:
    paths = [Path(__file__).parents[2].joinpath(*old.split(".")) for old in MOVED]
    assert [path for path in paths if path.with_suffix(".py").exists() or (path / "__init__.py").exists()] == []


def test_a_moved_module_is_loaded_when_it_is_used_as_an_attribute() -> None:
    program = "import sys, ha; print(*sorted(m for m in sys.modules if m[:3] == 'ha.'), ha.protobuf.__name__)"
    assert python("-c", program).split() == ["ha.moved", "ha.model.protobuf"]


def test_an_old_path_runs_as_a_program() -> None:
    assert python("-m", "ha.protobuf") == ""
    program = "import runpy; print(runpy.run_module('ha.aliases', run_name='__main__')['aliases'].__module__)"
    assert python("-c", program) == "__main__\n"


@pytest.mark.parametrize("package", ["ha", "ha.raft", "ha.cluster"])
def test_an_unknown_name_stays_unknown(package: str) -> None:
    assert find_spec(f"{package}.nothing") is None
    assert not hasattr(import_module(package), "nothing")


def test_a_program_loads_by_its_old_name() -> None:
    assert resolve_name("ha.node.kubelet:serve") is resolve_name("ha.model.node.kubelet:serve")


def test_a_snapshot_of_stock_pysyncobj_keeps_its_bytes() -> None:
    stored = RELEASES / "e1f88f1" / "peer.pickle"
    with stored.open("rb") as file:
        assert serializer.pickle.load(file) == Peer("etcd-1")
    assert pickle.dumps(Peer("etcd-1"), 2) == stored.read_bytes()


@pytest.mark.parametrize("package", ["ha.model.raft", "ha.world"])
def test_a_profile_separates_the_parts_of_the_model(package: str) -> None:
    assert sampler._package(eval("sys._getframe()", {"sys": sys, "__name__": f"{package}.part"})) == package
