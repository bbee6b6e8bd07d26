from __future__ import annotations

import socket
from collections.abc import Iterator
from types import SimpleNamespace

import pytest

from ha.cli import chaos
from ha.cli.main import main
from ha.control import errors
from ha.history import FaultEvent
from ha.spec.load import load_topology


@pytest.fixture(autouse=True)
def _cluster(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    shape = load_topology("stacked-3")
    nodes = [SimpleNamespace(name=name) for name in shape.node_roles]
    with socket.socket() as refusing:
        refusing.bind(("127.0.0.1", 0))
        state = SimpleNamespace(token="t", shape=shape, nodes=nodes, chaos=f"127.0.0.1:{refusing.getsockname()[1]}")
        monkeypatch.setattr(chaos, "running_cluster", lambda _name: state)
        yield


def test_unknown_target_suggests_the_nearest(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "pause", "etcd-leadr"]) == errors.BAD_INPUT
    said = capsys.readouterr().err.splitlines()
    assert len(said) == 1
    assert said[0].endswith("did you mean 'etcd-leader'?")


@pytest.mark.parametrize(("take", "notes"), [(["--take", "majority"], 1), (["--take", "one"], 0), ([], 1)])
def test_wiping_a_majority_prints_a_warning(take: list[str], notes: int, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "wipe-disk", "etcd", *take]) == errors.INCONCLUSIVE  # there is no keeper
    said = capsys.readouterr().err
    assert said.count("acknowledged writes are lost") == notes
    assert "does not respond" in said


def test_event_is_printed_with_its_duration(capsys: pytest.CaptureFixture[str]) -> None:
    event = FaultEvent(at_s=1, index=0, action="undo", fault="pause", target="etcd-leader", nodes=["a"], took_s=0.03)
    chaos._show(event)
    assert capsys.readouterr().out == "undo pause etcd-leader → a (took 0.03 s)\n"


def test_negative_duration_is_accepted(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "clock-offset", "control-plane-1", "--offset", "-30s"]) == errors.INCONCLUSIVE
    assert "does not respond" in capsys.readouterr().err


def test_option_may_stand_between_fault_and_target(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "pause", "--for", "1s", "worker-1"]) == errors.INCONCLUSIVE
    assert "does not respond" in capsys.readouterr().err


@pytest.mark.parametrize("words", ["", "pause", "--detach", "--undo pause worker-1", "--undo -1"])
def test_needs_a_fault_and_a_target_or_undo(words: str) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["chaos", *words.split()])


@pytest.mark.parametrize("words", ["pause worker-1 --undo", "--undo --detach"])
def test_undo_injects_nothing(words: str) -> None:
    assert main(["chaos", *words.split()]) == errors.BAD_INPUT


def test_component_is_checked_against_the_topology(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["chaos", "kill", "worker-1", "--component", "kublet"]) == errors.BAD_INPUT
    assert "did you mean 'kubelet'?" in capsys.readouterr().err
