from typing import Any

import pytest

from ha.model.kube.jsonpath import JsonPath

OBJECT = {
    "spec": {"a": 1, "list": [{"n": 1}, {"n": 2}]},
    "metadata": {"annotations": {"example.com/a": "x"}},
    "status": {"conditions": [{"type": "Ready", "status": "True"}, {"type": "Other", "status": "False"}]},
}


@pytest.mark.parametrize(
    ("path", "found"),
    [
        (".spec.a", [1]),
        (".spec.missing.b", []),
        (".spec.list[0].n", [1]),
        (".spec.list[-1].n", [2]),
        (".spec.list[*].n", [1, 2]),
        (".metadata.annotations['example.com/a']", ["x"]),
        (r".metadata.annotations.example\.com/a", ["x"]),
        ('.status.conditions[?(@.type=="Ready")].status', ["True"]),
        (".status.conditions[?(@.type!='Ready')].status", ["False"]),
        (".spec.list[?(@.n)].n", [1, 2]),
        (".spec.list[?(@.n==2)].n", [2]),
    ],
)
def test_values_at_a_path(path: str, found: list[Any]) -> None:
    assert JsonPath(path).find(OBJECT) == found


@pytest.mark.parametrize("path", ["spec", "..a", ".a[", ".a[1:2]", ".a[0,1]", "{.a}"])
def test_an_unsupported_path_is_a_value_error(path: str) -> None:
    with pytest.raises(ValueError, match="unsupported path"):
        JsonPath(path)
