from __future__ import annotations

import asyncio
import re
from pathlib import Path

import msgspec
import pytest

import ha
from ha.cli.main import main
from ha.report.directory import load
from tests.unit.spec.conftest import SYSTEM

EXPERIMENT = """\
apiVersion: ha/v1
kind: Experiment
name: too-strict
claim: Writes continue without a quorum.
topologies: [etcd-3]
duration: 5s
workloads: [{type: store, clients: 2, rate: 20}]
faults: [{fault: pause, target: etcd, at: 500ms, for: 1s}]
expect: {unavailability: {write: {longest: {at_most: 300ms}}}}
"""


def test_failed_run_is_returned_and_explains_itself() -> None:
    Path("strict.yaml").write_text(EXPERIMENT)

    async def in_event_loop() -> ha.Result:
        return ha.run("etcd-3", chaos=Path("strict.yaml"), world="sim", seed=0)

    result = asyncio.run(in_event_loop())
    assert (result.verdict, result.passed, result.seed) == ("fail", False, 0)
    assert msgspec.to_builtins(result) == msgspec.to_builtins(load(Path(result.run_dir)).result)
    assert result.report.is_file()
    with pytest.raises(AssertionError) as raised:
        result.assert_passed()
    for part in (result.reason, str(result.report), "ha run etcd-3 --chaos strict.yaml --world sim --seed 0"):
        assert part in str(raised.value)
    with pytest.raises(AssertionError):
        msgspec.structs.replace(result, verdict="inconclusive").assert_passed()
    msgspec.structs.replace(result, verdict="pass").assert_passed()
    assert "\x1b" not in str(msgspec.structs.replace(result, reason="The client raised \x1b[2J."))


def test_bad_input_has_the_message_of_the_command(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", "etcd3"]) == 2
    with pytest.raises(ha.BadInputError) as raised:
        ha.run("etcd3")
    assert f"ha: {raised.value}\n" == capsys.readouterr().err
    with pytest.raises(ha.BadInputError, match=r"^argument --world: invalid choice: 'moon'"):
        ha.run("etcd-3", world="moon")
    assert list(Path("runs").iterdir()) == []


def test_a_bad_client_class_is_bad_input() -> None:
    Path("s.yaml").write_text(re.sub(r"client: .*", "client: {type: 'absent:Client'}", SYSTEM))
    with pytest.raises(ha.BadInputError, match="cannot import absent"):
        ha.run("s.yaml")
    with pytest.raises(ha.BadInputError, match="cannot import absent"), ha.up("s.yaml"):
        pass
