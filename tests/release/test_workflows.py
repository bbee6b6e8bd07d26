"""actionlint checks the workflows and the Action, and with ShellCheck their scripts."""

from __future__ import annotations

import json
import re
import subprocess
from pathlib import Path

import pytest
import yaml

from tests.programs import require

pytestmark = pytest.mark.program

ROOT = Path(__file__).parents[2]
WORKFLOW = ROOT / ".github" / "workflows" / "ci.yml"
ACTION = (ROOT / "action.yml").read_text()


def lint(workflow: str) -> list[str]:
    """Return the problems of a workflow of this repository."""
    command = [require("actionlint"), "-shellcheck", require("shellcheck"), "-format", "{{json .}}"]
    linted = subprocess.run(
        [*command, "-stdin-filename", WORKFLOW, "-"], input=workflow, capture_output=True, text=True, check=False
    )
    assert linted.returncode in {0, 1}, linted.stderr
    return [problem["message"] for problem in json.loads(linted.stdout)]


def as_workflow(action_text: str) -> str:
    """Return a workflow with the steps of an Action, because actionlint reads only an Action's metadata."""
    action = yaml.safe_load(action_text)
    inputs = {name: {"type": "string"} for name in action["inputs"]}
    outputs = {name: output["value"] for name, output in action["outputs"].items()}
    job = {"runs-on": "ubuntu-24.04", "outputs": outputs, "steps": action["runs"]["steps"]}
    return yaml.safe_dump({"on": {"workflow_call": {"inputs": inputs}}, "jobs": {"action": job}})


def test_workflow() -> None:
    assert lint(WORKFLOW.read_text()) == []
    assert lint(WORKFLOW.read_text().replace("options:", "misspelled:")) != []


def test_action() -> None:
    assert lint(as_workflow(ACTION)) == []
    assert lint(as_workflow(ACTION.replace("inputs.file", "inputs.misspelled"))) != []
    assert lint(as_workflow(ACTION.replace('"$PYTHON"', "$PYTHON"))) != []


def test_no_script_of_the_action_contains_an_expression() -> None:
    assert [step for step in yaml.safe_load(ACTION)["runs"]["steps"] if "${{" in step.get("run", "")] == []


def test_example_of_the_manual() -> None:
    (example,) = re.findall(r"```yaml\n(.*?)```", (ROOT / "docs" / "guides" / "ci.md").read_text(), re.DOTALL)
    assert lint(example.replace("OWNER/REPOSITORY@COMMIT", "./")) == []
