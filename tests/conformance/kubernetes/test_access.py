"""Kubernetes documentation: "Authenticating", "Using RBAC Authorization", "Using Node Authorization"."""

from typing import Any

import pytest
import trio

from ha.model.kube.kinds import (
    CERTIFICATE_SIGNING_REQUEST,
    CLUSTER_ROLE,
    CLUSTER_ROLE_BINDING,
    LEASE,
    ROLE,
    ROLE_BINDING,
    Object,
)
from tests.fakes.apiserver import CONFIGMAPS, DEPLOYMENTS, PODS, Api, api_server, configmap, deployment, pod
from tests.fakes.objects import REQUEST
from tests.fakes.world import FakeWorld

REVIEWS = "/apis/authorization.k8s.io/v1"
ACCOUNTS = "/api/v1/namespaces/default/serviceaccounts"
SECRETS = "/api/v1/namespaces/default/secrets"
NODES = "/api/v1/nodes"
WHOAMI = "/apis/authentication.k8s.io/v1/selfsubjectreviews"
TOKEN_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
ROLES, BINDINGS = ROLE.path("default"), ROLE_BINDING.path("default")


def named(name: str, **fields: Any) -> Object:
    return {"metadata": {"name": name}, **fields}


def rule(verb: str, resource: str, group: str = "", **more: Any) -> Object:
    return {"verbs": [verb], "apiGroups": [group], "resources": [resource], **more}


def binding(role: str, name: str = "ann", kind: str = "User") -> Object:
    reference = {"kind": "ClusterRole", "name": role}
    return named(f"{name}-{role}", roleRef=reference, subjects=[{"kind": kind, "name": name}])


def acting_as(api: Api, user: str, groups: str = "") -> Api:
    return api.with_headers({"impersonate-user": user, "impersonate-group": groups})


def bearing(api: Api, token: str) -> Api:
    return api.with_headers({"authorization": f"Bearer {token}"})


async def grant(api: Api, *rules: Object, user: str = "ann") -> Api:
    """Allow something in all namespaces. Return the client of the user."""
    role = await api.post(CLUSTER_ROLE.path(), {"metadata": {"generateName": "r"}, "rules": rules})
    await api.post(CLUSTER_ROLE_BINDING.path(), binding(role["metadata"]["name"], user))
    return acting_as(api, user)


async def issue(api: Api, **spec: Any) -> str:
    """Return a token of the ServiceAccount "a"."""
    await api.request("POST", ACCOUNTS, named("a"))
    return (await api.post(f"{ACCOUNTS}/a/token", {"spec": spec}))["status"]["token"]


# --- authentication


async def test_a_token_identifies_its_service_account_on_every_server(api: Api, world: FakeWorld) -> None:
    async with api_server(world, machine=api.etcd.machine, node="cp-2") as other:
        token = await issue(api)
        user = (await bearing(other, token).post(WHOAMI, {}))["status"]["userInfo"]
    assert user == {
        "username": "system:serviceaccount:default:a",
        "uid": (await api.get(f"{ACCOUNTS}/a"))["metadata"]["uid"],
        "groups": ["system:serviceaccounts", "system:serviceaccounts:default", "system:authenticated"],
    }
    assert (await api.post(TOKEN_REVIEWS, {"spec": {"token": token}}))["status"]["user"] == user


async def test_a_token_is_rejected_if_forged_expired_or_of_another_cluster(api: Api, world: FakeWorld) -> None:
    token = await issue(api, expirationSeconds=600)
    longer = (await issue(api)).rpartition(".")[0]
    for forged in (token[:-2], "a.b.c", f"{longer}.", f"{longer}.{token.rpartition('.')[2]}"):
        await bearing(api, forged).get("/api", expect=401)
    async with api_server(world, node="foreign") as foreign:
        review = await foreign.post(TOKEN_REVIEWS, {"spec": {"token": token}})
        assert review["status"] == {"user": {}, "error": "invalid bearer token"}
    await bearing(api, token).get("/api")
    world.skew("cp-1", 601)
    await bearing(api, token).get("/api", expect=401)


async def test_a_token_is_valid_only_for_its_audience(api: Api) -> None:
    token = await issue(api, audiences=["vault"])
    await bearing(api, token).get("/api", expect=401)
    status = (await api.post(TOKEN_REVIEWS, {"spec": {"token": token, "audiences": ["x", "vault"]}}))["status"]
    assert (status["authenticated"], status["audiences"]) == (True, ["vault"])


@pytest.mark.parametrize(("path", "obj"), [(PODS, pod("a", serviceAccountName="a")), (ACCOUNTS, named("a"))])
async def test_a_token_ends_with_its_pod_and_its_service_account(api: Api, path: str, obj: Object) -> None:
    await api.post(PODS, pod("a", serviceAccountName="a"))
    client = bearing(api, await issue(api, boundObjectRef={"kind": "Pod", "name": "a"}))
    await client.get("/api")
    await api.delete(f"{path}/a")
    await api.post(path, obj)
    await client.get("/api", expect=401)


async def test_a_token_request_is_validated(api: Api) -> None:
    await api.post(f"{ACCOUNTS}/a/token", {}, expect=404)
    await api.post(ACCOUNTS, named("a"))
    await api.post(PODS, pod("p"))
    await api.post(f"{ACCOUNTS}/a/token", {"spec": {"expirationSeconds": 1}}, expect=422)
    for change, status in (({}, 400), ({"uid": "x"}, 409), ({"name": "q"}, 404), ({"kind": "Job"}, 400)):
        spec = {"boundObjectRef": {"kind": "Pod", "name": "p", **change}}
        await api.post(f"{ACCOUNTS}/a/token", {"spec": spec}, expect=status)


async def test_impersonation_needs_a_permission_for_each_part(api: Api) -> None:
    client = bearing(api, await issue(api))
    await grant(api, rule("impersonate", "users", resourceNames=["bob"]), user="system:serviceaccount:default:a")
    user = (await acting_as(client, "bob").post(WHOAMI, {}))["status"]["userInfo"]
    assert user == {"username": "bob", "groups": ["system:authenticated"]}
    for other in ("ann", "system:serviceaccount:default:bob"):
        await acting_as(client, other).get("/api", expect=403)
    for part in ("group", "uid", "extra-scope"):
        await acting_as(client, "bob").with_headers({f"impersonate-{part}": "system:masters"}).get("/api", expect=403)
    await acting_as(client, "", "system:masters").get("/api", expect=400)


# --- RBAC


async def test_a_user_without_roles_gets_the_errors_of_kubernetes(api: Api) -> None:
    cannot, default = 'forbidden: User "ann" cannot', 'in the namespace "default"'
    messages = {
        NODES: f'nodes is {cannot} list resource "nodes" in API group "" at the cluster scope',
        f"{PODS}?watch=1": f'pods is {cannot} watch resource "pods" in API group "" {default}',
        f"{PODS}/p/log": f'pods "p" is {cannot} get resource "pods/log" in API group "" {default}',
        f"{PODS}/p/exec": f'pods "p" is {cannot} create resource "pods/exec" in API group "" {default}',
        DEPLOYMENTS: f'deployments.apps is {cannot} list resource "deployments" in API group "apps" {default}',
        "/metrics": f'{cannot} get path "/metrics"',
    }
    for path, message in messages.items():
        assert (await acting_as(api, "ann").get(path, expect=403))["message"] == message


@pytest.mark.parametrize(("role", "count"), [("view", 2), ("edit", 4), ("admin", 5), ("cluster-admin", 6)])
async def test_each_standard_role_allows_more_within_its_namespace(api: Api, role: str, count: int) -> None:
    requests = [
        ("GET", "/api/v1/namespaces/default"),
        ("GET", PODS),
        ("GET", SECRETS),
        ("POST", DEPLOYMENTS, deployment("d")),
        ("POST", BINDINGS, binding("edit", "bob")),
        ("POST", "/api/v1/namespaces/default/resourcequotas", named("q")),
        ("GET", "/api/v1/namespaces/kube-system/pods"),
        ("GET", "/api/v1/pods"),
        ("GET", NODES),
        ("GET", "/metrics"),
    ]
    await api.post(BINDINGS, binding(role, "team", "Group"))
    statuses = [(await acting_as(api, "ann", "other, team").request(*request)).status for request in requests]
    assert max(statuses[:count]) < 300
    assert set(statuses[count:]) == {403}


async def test_resource_names_limit_a_rule(api: Api) -> None:
    ann = await grant(api, rule("*", "configmaps", resourceNames=["a"]))
    for name in "ab":
        await api.post(CONFIGMAPS, configmap(name))
    await ann.get(f"{CONFIGMAPS}/a")
    assert len((await ann.get(f"{CONFIGMAPS}?fieldSelector=metadata.name=a"))["items"]) == 1
    for rest in ("", "/b", "?fieldSelector=metadata.name!=a"):
        await ann.get(CONFIGMAPS + rest, expect=403)
    await ann.delete(CONFIGMAPS, expect=403)


async def test_an_update_that_creates_needs_the_verb_create(api: Api) -> None:
    ann = await grant(api, rule("patch", "configmaps"), rule("update", "leases", LEASE.group))
    await ann.put(LEASE.path("default", "a"), named("a"), expect=403)
    for client, status in ((ann, 403), (api, 201), (ann, 200)):
        path = f"{CONFIGMAPS}/a?fieldManager=m"
        await client.patch(path, configmap("a"), content_type="application/apply-patch+yaml", expect=status)


async def test_aggregated_roles_follow_their_parts(api: Api) -> None:
    await api.post(CLUSTER_ROLE_BINDING.path(), binding("admin"))
    meta = {"name": "more", "labels": {f"{ROLE.group}/aggregate-to-view": "true"}}
    await api.patch(CLUSTER_ROLE.path(None, "admin"), {"metadata": {"labels": meta["labels"]}})  # a cycle
    await api.post(CLUSTER_ROLE.path(), {"metadata": meta, "rules": [rule("list", "nodes")]})
    await trio.sleep(1)
    await acting_as(api, "ann").get(NODES)
    await api.delete(CLUSTER_ROLE.path(None, "more"))
    await trio.sleep(1)
    await acting_as(api, "ann").get(NODES, expect=403)


async def test_deleted_standard_objects_are_restored(api: Api) -> None:
    paths = [CLUSTER_ROLE.path(), CLUSTER_ROLE_BINDING.path(), "/api/v1/namespaces/default/endpoints"]
    deleted = [item | {"metadata": None} for path in paths for item in (await api.delete(path))["items"]]
    await trio.sleep(25)
    assert [item | {"metadata": None} for path in paths for item in (await api.get(path))["items"]] == deleted


async def test_a_user_grants_only_what_it_holds(api: Api) -> None:
    await api.post(BINDINGS, binding("admin"))
    ann = acting_as(api, "ann")
    await ann.post(ROLES, named("r", rules=[rule("get", "pods")]))
    assert (await ann.patch(f"{ROLES}/r", {"rules": [rule("*", "pods")]}, expect=403))["message"] == (
        'roles.rbac.authorization.k8s.io "r" is forbidden: user "ann" (groups=["system:authenticated"]) is attempting '
        'to grant RBAC permissions not currently held:\n{APIGroups:[""], Resources:["pods"], Verbs:["*"]}'
    )
    huge = {field: values * 1000 for field, values in rule("get", "pods").items()}
    await ann.post(ROLES, named("huge", rules=[huge]), expect=403)
    await ann.post(BINDINGS, binding("cluster-admin", "bob"), expect=403)
    await ann.post(BINDINGS, binding("missing"), expect=404)
    await grant(api, rule("create", "clusterroles", ROLE.group))
    await ann.post(CLUSTER_ROLE.path(), named("r", rules=[rule("get", "pods")]), expect=403)
    await ann.post(CLUSTER_ROLE.path(), named("r", aggregationRule={"clusterRoleSelectors": [{}]}), expect=403)

    await grant(api, rule("escalate", "roles", ROLE.group), rule("bind", "clusterroles", ROLE.group))
    await ann.patch(f"{ROLES}/r", {"rules": [rule("*", "pods")]})
    await ann.post(BINDINGS, binding("cluster-admin", "bob"))


async def test_a_signing_request_names_its_user_and_needs_an_approver_and_a_signer(api: Api) -> None:
    kind = CERTIFICATE_SIGNING_REQUEST
    ann = await grant(api, rule("create", kind.plural, kind.group), rule("patch", "*/approval", kind.group))
    spec = {"request": REQUEST, "usages": ["client auth"], "signerName": "example.com/a", "username": "bob"}
    assert (await ann.post(kind.path(), named("a", spec=spec)))["spec"]["username"] == "ann"
    approval = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}
    await ann.patch(kind.path(None, "a", "approval"), approval, expect=403)
    await grant(api, rule("approve", "signers", kind.group, resourceNames=["example.com/*"]))
    await ann.patch(kind.path(None, "a", "approval"), approval)
    issued, status = {"status": {"certificate": "YQ=="}}, kind.path(None, "a", "status")
    await ann.patch(kind.path(None, "a", "approval"), issued, expect=422)
    await grant(api, rule("patch", "*/status", kind.group))
    await ann.patch(status, issued, expect=403)
    await grant(api, rule("sign", "signers", kind.group))
    await ann.patch(status, issued)
    await ann.patch(status, {"status": {"certificate": "Yg=="}}, expect=422)


async def test_access_is_decided_without_the_store(api: Api) -> None:
    client = bearing(api, await issue(api))
    await api.post(BINDINGS, binding("view", "a", "ServiceAccount"))
    await client.get(PODS)
    api.etcd.unavailable = True
    for _ in range(2):  # before and after the server has noticed
        await client.get(f"{PODS}?resourceVersion=0")
        await client.get(f"{SECRETS}?resourceVersion=0", expect=403)
        await trio.sleep(5)


# --- reviews


async def test_a_review_permits_what_the_server_permits(api: Api) -> None:
    await api.post(BINDINGS, binding("view"))
    ann, reason = acting_as(api, "ann"), 'RoleBinding "ann-view/default" of ClusterRole "view" to User "ann"'
    answers = {"log": {"allowed": True, "reason": f"RBAC: allowed by {reason}"}, "exec": {"allowed": False}}
    for subresource, status in answers.items():
        attributes = {"verb": "get", "resource": "pods", "subresource": subresource, "namespace": "default"}
        spec = {"resourceAttributes": attributes}
        assert (await ann.post(f"{REVIEWS}/selfsubjectaccessreviews", {"spec": spec}))["status"] == status
        review = {"spec": {**spec, "user": "ann"}}
        for path in ("subjectaccessreviews", "namespaces/default/localsubjectaccessreviews"):
            assert (await api.post(f"{REVIEWS}/{path}", review))["status"] == status
        await api.post(f"{REVIEWS}/namespaces/other/localsubjectaccessreviews", review, expect=400)
    await api.post(f"{REVIEWS}/selfsubjectaccessreviews", {"spec": {}}, expect=400)


# --- nodes


async def test_a_kubelet_reads_only_what_its_pods_need(api: Api) -> None:
    own, other = (acting_as(api, f"system:node:{name}", "system:nodes") for name in ("n1", "n2"))
    volumes = [{"name": "v", "projected": {"sources": [{"secret": {"name": "s"}}]}}]
    for path, name in ((SECRETS, "s"), (NODES, "n1"), (ACCOUNTS, "a")):
        await api.post(path, named(name))
    await api.post(PODS, pod("p", nodeName="n1", volumes=volumes, serviceAccountName="a"))
    await api.post(PODS, pod("q", nodeName="n2", serviceAccountName="a"))
    for path in (f"{SECRETS}/s", f"{PODS}/p", f"{NODES}/n1", "/api/v1/pods?fieldSelector=spec.nodeName=n1"):
        await own.get(path)
        await other.get(path, expect=403)
        await acting_as(api, "system:node:n1").get(path, expect=403)
    for path in (SECRETS, PODS, NODES, f"{CONFIGMAPS}/s", "/api/v1/namespaces/kube-system/secrets/s"):
        await own.get(path, expect=403)
    bound = {"spec": {"boundObjectRef": {"kind": "Pod", "name": "p"}}}
    await own.post(f"{ACCOUNTS}/a/token", bound)
    await other.post(f"{ACCOUNTS}/a/token", bound, expect=403)
    await own.post(f"{ACCOUNTS}/a/token", {}, expect=403)
    await api.delete(f"{PODS}/p?gracePeriodSeconds=0")
    await api.get(PODS)
    await own.get(f"{SECRETS}/s", expect=403)


async def test_a_kubelet_writes_only_its_own_objects(api: Api) -> None:
    own, other = (acting_as(api, f"system:node:{name}", "system:nodes") for name in ("n1", "n2"))
    meta = {"metadata": {"name": "p", "annotations": {"kubernetes.io/config.mirror": "x"}}}
    created = {NODES: named("n1"), LEASE.path("kube-node-lease"): named("n1"), PODS: pod("p", nodeName="n1") | meta}
    for path, obj in created.items():
        await other.post(path, obj, expect=403)
        await own.post(path, obj)
    for path in (f"{NODES}/n1/status", f"{PODS}/p/status"):
        await other.patch(path, {"status": {"phase": "Running"}}, expect=403)
        await own.patch(path, {"status": {"phase": "Running"}})
        await own.patch(path, {"metadata": {"labels": {"node-restriction.kubernetes.io/a": "b"}}}, expect=403)
    await own.patch(f"{NODES}/n1", {"spec": {"taints": [{"key": "a", "effect": "NoSchedule"}]}}, expect=403)
    await own.post(PODS, pod("q", nodeName="n1"), expect=403)
    await own.post(PODS, pod("p", nodeName="n1", imagePullSecrets=[{"name": "s"}]) | meta, expect=403)
    await other.delete(f"{PODS}/p", expect=403)
    await own.delete(f"{PODS}/p")
    spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "hostPath": {"path": "/a"}}
    await api.post("/api/v1/persistentvolumes", named("v", spec=spec))
    await own.patch("/api/v1/persistentvolumes/v", {"spec": {"persistentVolumeReclaimPolicy": "Delete"}}, expect=403)
