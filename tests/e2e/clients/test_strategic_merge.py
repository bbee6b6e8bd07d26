"""``kubectl patch --local`` contains upstream's implementation, so it checks the examples of the conformance tests."""

import json
import subprocess
from pathlib import Path
from typing import Any

import pytest

from ha.model.controlplane.apiserver.validation import prune
from tests.conformance.kubernetes.strategic_merge_cases import CASES, FINALIZERS, INVALID, INVALID_FOR
from tests.programs import require

EXAMPLES = [("spec", case) for case in CASES] + [("metadata", case) for case in FINALIZERS]


def patch_locally(directory: Path, pod: dict[str, Any], patch: dict[str, Any]) -> subprocess.CompletedProcess[str]:
    require("kubectl")
    file = directory / "pod.json"
    file.write_text(json.dumps({"apiVersion": "v1", "kind": "Pod", **pod}))
    command = ["kubectl", "patch", "--local", "--type=strategic", "-o=json", "-f", str(file), "-p", json.dumps(patch)]
    return subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)


@pytest.mark.parametrize(("part", "case"), EXAMPLES, ids=[case.rule for _, case in EXAMPLES])
def test_example_equals_kubectl(part: str, case: Any, tmp_path: Path) -> None:
    done = patch_locally(tmp_path, {part: case.spec}, {part: case.patch})
    assert done.returncode == 0, done.stderr
    assert prune(json.loads(done.stdout)[part]) == case.result


@pytest.mark.parametrize(("rule", "patch", "message"), INVALID, ids=[rule for rule, _, _ in INVALID])
def test_kubectl_rejects_the_same_patch(rule: str, patch: dict[str, Any], message: str, tmp_path: Path) -> None:
    assert patch_locally(tmp_path, {"spec": INVALID_FOR}, {"spec": patch}).returncode == 1
