"""Strategic merge patches, as kubectl sends them."""

import copy
from typing import Any

import pytest

from ha.model.kube.kinds import POD, SERVICE
from ha.model.kube.patch import PatchSyntaxError
from ha.model.kube.schemas import schema_of
from ha.model.kube.strategic_merge import strategic_merge
from tests.conformance.kubernetes.strategic_merge_cases import CASES, FINALIZERS, INVALID, INVALID_FOR, Case
from tests.fakes.apiserver import DEPLOYMENTS, STRATEGIC_MERGE, Api, deployment


def rules(cases: list[Case]) -> Any:
    return pytest.mark.parametrize("case", cases, ids=[case.rule for case in cases])


@rules(CASES)
def test_rule(case: Case) -> None:
    spec, patch = copy.deepcopy(case.spec), copy.deepcopy(case.patch)
    assert strategic_merge({"spec": spec}, {"spec": patch}, schema_of(POD)) == {"spec": case.result}
    assert (spec, patch) == (case.spec, case.patch), "the arguments do not change"


@rules(FINALIZERS)
def test_rule_for_scalars(case: Case) -> None:
    assert strategic_merge({"metadata": case.spec}, {"metadata": case.patch}, schema_of(POD)) == {
        "metadata": case.result
    }


def test_new_value_is_stored_without_directives() -> None:
    """Old versions of kubectl store some of them."""
    containers = [{"name": "a", "env": [{"$patch": "delete", "name": "A"}, {"name": "B"}]}]
    patch = {"spec": {"containers": containers, "volumes": [{"$patch": "delete", "name": "v"}]}}
    expected = {"spec": {"containers": [{"name": "a", "env": [{"name": "B"}]}], "volumes": []}}
    assert strategic_merge({}, patch, schema_of(POD)) == expected


def test_ports_of_one_number_are_kept() -> None:
    tcp, udp = {"port": 53, "protocol": "TCP"}, {"port": 53, "protocol": "UDP"}
    patched = strategic_merge({"spec": {"ports": [tcp, udp]}}, {"spec": {"ports": [{"port": 54}]}}, schema_of(SERVICE))
    assert patched == {"spec": {"ports": [{"port": 54}, tcp, udp]}}


@pytest.mark.parametrize(("rule", "patch", "message"), INVALID, ids=[rule for rule, _, _ in INVALID])
def test_invalid_patch(rule: str, patch: dict[str, Any], message: str) -> None:
    with pytest.raises(PatchSyntaxError) as caught:
        strategic_merge({"spec": INVALID_FOR}, {"spec": patch}, schema_of(POD))
    assert message in str(caught.value)


@pytest.mark.parametrize(
    "patch",
    [
        {"spec": {"containers": ["a"]}},
        {"spec": {"containers": [{"name": ["a"]}]}},
        {"spec": {"containers": [{"name": {}, "$patch": "delete"}]}},
        {"spec": {"$setElementOrder/containers": "a"}},
        {"spec": {"$setElementOrder/containers": ["a"], "containers": []}},
        {"spec": {"$retainKeys": 1}},
        {"metadata": {"$deleteFromPrimitiveList/finalizers": {}}},
        {"metadata": {"finalizers": [{}]}},
    ],
)
def test_malformed_patch(patch: dict[str, Any]) -> None:
    pod = {"metadata": {"finalizers": ["a.io/a"]}, "spec": {"containers": [{"name": "a"}]}}
    with pytest.raises(PatchSyntaxError):
        strategic_merge(pod, patch, schema_of(POD))


async def test_kubectl_set_image_changes_one_container(api: Api) -> None:
    """The patch was recorded from ``kubectl set image``."""
    made = await api.post(DEPLOYMENTS, deployment("web"))
    containers = {"$setElementOrder/containers": [{"name": "web"}], "containers": [{"image": "web:2", "name": "web"}]}
    patch = {"spec": {"template": {"spec": containers}}}
    patched = await api.patch(f"{DEPLOYMENTS}/web", patch, content_type=STRATEGIC_MERGE)
    (container,) = made["spec"]["template"]["spec"]["containers"]
    assert patched["spec"]["template"]["spec"]["containers"] == [container | {"image": "web:2"}]


async def test_400_for_an_invalid_patch(api: Api) -> None:
    await api.post(DEPLOYMENTS, deployment("web"))
    patch = {"spec": {"$patch": "merge"}}
    refused = await api.patch(f"{DEPLOYMENTS}/web", patch, content_type=STRATEGIC_MERGE, expect=400)
    assert refused["message"] == "unknown patch type: merge"


async def test_strategic_merge_patch_of_a_subresource(api: Api) -> None:
    await api.post(DEPLOYMENTS, deployment("web"))
    patch = {"spec": {"replicas": 3}}
    scale = await api.patch(f"{DEPLOYMENTS}/web/scale", patch, content_type=STRATEGIC_MERGE)
    assert (scale["kind"], scale["spec"]) == ("Scale", {"replicas": 3})
