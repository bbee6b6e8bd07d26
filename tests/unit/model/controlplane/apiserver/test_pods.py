from ha.model.controlplane.apiserver.access.pods import add_credentials
from tests.fakes.apiserver import PODS, Api, api_server, pod
from tests.fakes.world import FakeWorld


def binding(node: str, **metadata: object) -> dict[str, object]:
    target = {"kind": "Node", "name": node}
    return {"apiVersion": "v1", "kind": "Binding", "metadata": {"name": "p", **metadata}, "target": target}


async def test_a_binding_assigns_the_pod_once(api: Api) -> None:
    await api.post(PODS, pod("p"))
    assert await api.post(f"{PODS}/p/binding", binding("n-1")) == {
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Success",
        "code": 201,
    }
    bound = await api.get(f"{PODS}/p")
    assert bound["spec"]["nodeName"] == "n-1"
    [condition] = bound["status"]["conditions"]
    assert (condition["type"], condition["status"]) == ("PodScheduled", "True")
    refused = await api.post(f"{PODS}/p/binding", binding("n-2"), expect=409)
    assert refused["message"] == (
        'Operation cannot be fulfilled on pods/binding "p": pod p is already assigned to node "n-1"'
    )


async def test_a_binding_may_require_a_uid(api: Api) -> None:
    await api.post(PODS, pod("p"))
    assert (await api.post(f"{PODS}/p/binding", binding("n-1", uid="old"), expect=409))["reason"] == "Conflict"
    assert "nodeName" not in (await api.get(f"{PODS}/p"))["spec"]


async def test_the_older_binding_path_takes_the_pod_from_the_body(api: Api) -> None:
    await api.post(PODS, pod("p"))
    await api.post("/api/v1/namespaces/default/bindings", binding("n-1"))
    assert (await api.get(f"{PODS}/p"))["spec"]["nodeName"] == "n-1"


async def test_a_binding_without_a_target_is_invalid(api: Api) -> None:
    await api.post(PODS, pod("p"))
    refused = await api.post(f"{PODS}/p/binding", {"metadata": {"name": "p"}}, expect=422)
    assert refused["message"] == 'Binding "p" is invalid: target.name: Required value'


async def test_a_pod_gets_the_defaults_of_upstream(world: FakeWorld) -> None:
    async with api_server(world, pod_eviction_toleration_s=30.0) as api:
        made = await api.post(PODS, pod("p"))
    spec = made["spec"]
    assert spec["containers"] == [
        {
            "name": "c",
            "image": "registry.example/web:1",
            "resources": {},
            "terminationMessagePath": "/dev/termination-log",
            "terminationMessagePolicy": "File",
            "imagePullPolicy": "IfNotPresent",
        }
    ]
    assert spec["tolerations"] == [
        {"key": f"node.kubernetes.io/{k}", "operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 30}
        for k in ("not-ready", "unreachable")
    ]
    assert {k: spec[k] for k in ("restartPolicy", "terminationGracePeriodSeconds", "dnsPolicy", "schedulerName")} == {
        "restartPolicy": "Always",
        "terminationGracePeriodSeconds": 30,
        "dnsPolicy": "ClusterFirst",
        "schedulerName": "default-scheduler",
    }
    assert made["status"] == {"phase": "Pending", "qosClass": "BestEffort"}


async def test_a_pod_with_matching_tolerations_gets_no_defaults(api: Api) -> None:
    own = [{"operator": "Exists"}]
    assert (await api.post(PODS, pod("p", tolerations=own)))["spec"]["tolerations"] == own


async def test_most_fields_of_a_pod_spec_are_immutable(api: Api) -> None:
    await api.post(PODS, pod("p"))
    image = [{"op": "replace", "path": "/spec/containers/0/image", "value": "registry.example/web:2"}]
    changed = await api.patch(f"{PODS}/p", image, content_type="application/json-patch+json")
    assert changed["spec"]["containers"][0]["image"] == "registry.example/web:2"
    refused = await api.patch(f"{PODS}/p", {"spec": {"nodeName": "n-9"}}, expect=422)
    assert "pod updates may not change fields other than" in refused["message"]


async def test_a_status_update_does_not_change_the_spec(api: Api) -> None:
    made = await api.post(PODS, pod("p", nodeName="n-1"))
    made["status"] = {"phase": "Running", "podIP": "10.244.0.4"}
    made["spec"]["nodeName"] = "n-2"
    updated = await api.put(f"{PODS}/p/status", made)
    assert (updated["status"]["phase"], updated["spec"]["nodeName"]) == ("Running", "n-1")
    listed = await api.get(f"{PODS}?fieldSelector=status.phase%3DRunning,status.podIP%3D10.244.0.4")
    assert len(listed["items"]) == 1


async def test_the_qos_class_follows_requests_and_limits(api: Api) -> None:
    limits = {"cpu": "1", "memory": "1Gi"}
    container = {"name": "c", "image": "i:1"}
    guaranteed = pod("g", containers=[{**container, "resources": {"limits": limits, "requests": limits}}])
    burstable = pod("b", containers=[{**container, "resources": {"requests": {"cpu": "1"}}}])
    assert (await api.post(PODS, guaranteed))["status"]["qosClass"] == "Guaranteed"
    assert (await api.post(PODS, burstable))["status"]["qosClass"] == "Burstable"


async def test_an_unscheduled_pod_can_be_replaced_by_its_manifest(api: Api) -> None:
    """As ``kubectl replace -f pod.yaml`` does. The manifest lacks what the server has added."""
    await api.post(PODS, pod("p"))
    manifest = pod("p")
    manifest["metadata"]["labels"]["new"] = "x"
    replaced = await api.put(f"{PODS}/p", manifest)
    assert replaced["metadata"]["labels"] == {"app": "web", "new": "x"}
    assert len(replaced["spec"]["tolerations"]) == 2


async def test_a_pod_can_be_written_back_without_its_empty_fields(api: Api) -> None:
    container = {"name": "c", "image": "pause", "env": [{"name": "A"}], "securityContext": {"runAsUser": 0}}
    verbose = {**container, "env": [{"name": "A", "value": ""}], "tty": False}
    await api.post(PODS, pod("p", containers=[verbose], hostPID=False))
    written = await api.put(f"{PODS}/p", pod("p", containers=[container]))
    assert container.items() <= written["spec"]["containers"][0].items()


def test_a_pod_inherits_the_pull_secrets_of_its_account() -> None:
    created = pod("p")
    add_credentials(created, {"imagePullSecrets": [{"name": "s"}]})
    assert created["spec"]["imagePullSecrets"] == [{"name": "s"}]
