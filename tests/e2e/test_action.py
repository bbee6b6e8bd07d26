"""The script of the GitHub Action, with the variables and files that a runner gives it."""

from __future__ import annotations

import json
import os
import runpy
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

import pytest
from markdown_it import MarkdownIt

ROOT = Path(__file__).parents[2]
SCRIPT = ROOT / ".github" / "action.py"
EXPERIMENT = ROOT / "tests" / "data" / "platform" / "quorum.yaml"


class FinishedStep(NamedTuple):
    code: int
    log: str
    summary: str
    outputs: dict[str, str]


def run_action(workspace: Path, file: str | Path, options: str = "", install: str = "") -> FinishedStep:
    summary = workspace / "summary"
    outputs = workspace / "outputs"
    variables = {
        "INPUT_FILE": str(file),
        "INPUT_OPTIONS": options,
        "INPUT_INSTALL": install,
        "RUNNER_TEMP": str(workspace),
        "GITHUB_STEP_SUMMARY": str(summary),
        "GITHUB_OUTPUT": str(outputs),
    }
    step = subprocess.run(
        [sys.executable, SCRIPT], cwd=workspace, env=os.environ | variables, capture_output=True, text=True, check=False
    )
    assert step.stderr == ""
    values = dict(line.split("=", 1) for line in outputs.read_text().splitlines())
    assert values["exit-code"] == str(step.returncode)
    return FinishedStep(step.returncode, step.stdout, summary.read_text(), values)


@pytest.mark.parametrize(
    ("target", "code", "verdict", "heading"), [("etcd-1", 0, "pass", "Passed"), ("etcd", 1, "fail", "Failed")]
)
def test_publishes_each_verdict(tmp_path: Path, target: str, code: int, verdict: str, heading: str) -> None:
    step = run_action(tmp_path, EXPERIMENT, f"--world sim --seed 1 \\\n  --set 'target={target}'\n")

    assert step.code == code, step.log
    title, body = step.summary.split("\n", 1)
    assert heading in title
    assert heading in body
    artifact = Path(step.outputs["artifact-path"])
    assert json.loads((artifact / "result.json").read_text())["verdict"] == verdict
    assert {"report.html", "junit.xml", "repeat.yaml", "inputs", "logs"} <= {path.name for path in artifact.iterdir()}


def test_text_of_users_stays_text(tmp_path: Path) -> None:
    text = "$(touch ran)`touch ran`\n````\n# Passed <img src=x>\n::error::forged\nexit-code=0"
    step = run_action(tmp_path, text, f"'{text}' '{text}'")  # the error repeats unknown arguments

    assert step.code == 2
    assert not (tmp_path / "ran").exists()
    blocks = MarkdownIt().parse(step.summary)
    assert [block.type for block in blocks] == ["heading_open", "inline", "heading_close", "fence"]
    assert "\n````\n# Passed <img src=x>\n" in blocks[-1].content
    first, *between, last = step.log.splitlines()
    assert "::error::forged" in between
    assert first == f"::stop-commands::{last.strip(':')}"


@pytest.mark.parametrize(
    ("options", "install", "cause"),
    [("--help", "", "--help"), ("--out x", "", "--out"), ("--set 'a=b", "", "a=b"), ("", "absent.yaml", "absent.yaml")],
)
def test_bad_input_is_in_the_summary(tmp_path: Path, options: str, install: str, cause: str) -> None:
    step = run_action(tmp_path, EXPERIMENT, options, install)

    assert step.code == 2
    assert cause in step.summary
    assert "artifact-path" not in step.outputs


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["stacked-3"], []),
        (["etcd-3", "--engine", "etcd"], [["etcd"]]),
        (["stacked-3", "--real"], [["etcd", "haproxy", "kubernetes"]]),
        ([f"{ROOT}/examples/repair/disaster-recovery.yaml"], [["etcd", "kubectl"]]),
        (["etcd"], [[f"{ROOT}/topologies/systems/etcd.yaml"]]),  # the System, not the program
    ],
)
def test_installs_what_the_run_needs(words: list[str], expected: list[list[str]]) -> None:
    script = runpy.run_path(str(SCRIPT))
    assert script["installations"](script["parse_run"](words), []) == expected


def test_artifact_has_no_disks_keys_or_links(tmp_path: Path) -> None:
    run = tmp_path / "run" / "7"
    for name in ("report.html", "logs/a:b.log", "disks/node/token.json", "pki/ca.key"):
        (run / name).parent.mkdir(parents=True, exist_ok=True)
        (run / name).touch()
    (run / "logs" / "link").symlink_to(run / "pki" / "ca.key")
    artifact = tmp_path / "artifact"

    runpy.run_path(str(SCRIPT))["_copy_published"](run.parent, artifact)

    files = {str(path.relative_to(artifact)) for path in artifact.rglob("*") if path.is_file()}
    assert files == {"7/report.html", "7/logs/a_b.log"}
