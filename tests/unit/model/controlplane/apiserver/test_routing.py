import pytest

from ha.http import Request
from ha.model.controlplane.apiserver.routing import Route, Router, rewrite_watch
from ha.model.kube.errors import ApiError
from ha.model.kube.kinds import DEPLOYMENT, KINDS, NAMESPACE, NODE, POD, Kind, kind_of

ROUTER = Router(list(KINDS))


@pytest.mark.parametrize(
    ("path", "route"),
    [
        ("/api/v1/pods", Route(POD, None, None)),
        ("/api/v1/namespaces/a/pods", Route(POD, "a", None)),
        ("/api/v1/namespaces/a/pods/p", Route(POD, "a", "p")),
        ("/api/v1/namespaces/a/pods/p/binding", Route(POD, "a", "p", "binding")),
        ("/api/v1/namespaces", Route(NAMESPACE, None, None)),
        ("/api/v1/namespaces/a", Route(NAMESPACE, None, "a")),
        ("/api/v1/namespaces/a/finalize", Route(NAMESPACE, None, "a", "finalize")),
        ("/api/v1/nodes/n/status", Route(NODE, None, "n", "status")),
        ("/apis/apps/v1/namespaces/a/deployments/d/scale", Route(DEPLOYMENT, "a", "d", "scale")),
    ],
)
def test_a_path_has_a_kind_a_namespace_a_name_and_a_subresource(path: str, route: Route) -> None:
    assert ROUTER.resolve(path) == route


@pytest.mark.parametrize("path", ["/", "/api", "/api/v1", "/apis", "/apis/apps/v1", "/apis/nope/v1/x", "/api/v2/pods"])
def test_a_path_outside_the_api_has_no_route(path: str) -> None:
    assert ROUTER.resolve(path) is None


@pytest.mark.parametrize(
    "path",
    [
        "/api/v1/pods/p",
        "/api/v1/namespaces/a/nodes",
        "/api/v1/namespaces/a/pods/p/nope",
        "/api/v1/namespaces/a/pods/p/status/x",
        "/api/v1/namespaces/a/nopes",
    ],
)
def test_an_unknown_resource_is_404(path: str) -> None:
    with pytest.raises(ApiError, match="the server could not find the requested resource"):
        ROUTER.resolve(path)


@pytest.mark.parametrize(
    ("path", "method", "allowed"),
    [
        ("/api/v1/pods", "GET", True),
        ("/api/v1/pods", "POST", False),
        ("/api/v1/namespaces", "DELETE", False),
        ("/api/v1/nodes", "DELETE", True),
        ("/api/v1/namespaces/a/pods/p", "POST", False),
        ("/api/v1/namespaces/a/pods/p/binding", "POST", True),
        ("/api/v1/namespaces/a/pods/p/binding", "GET", False),
        ("/api/v1/namespaces/a/bindings", "POST", True),
        ("/api/v1/namespaces/a/bindings", "GET", False),
        ("/api/v1/namespaces/a/finalize", "PUT", True),
        ("/api/v1/namespaces/a/pods/p", "TRACE", False),
    ],
)
def test_a_path_supports_certain_methods(path: str, method: str, *, allowed: bool) -> None:
    route = ROUTER.resolve(path)
    assert route is not None
    if allowed:
        route.require(method)
    else:
        with pytest.raises(ApiError) as error:
            route.require(method)
        assert error.value.status == 405


@pytest.mark.parametrize("kind", KINDS, ids=lambda kind: kind.kind)
def test_the_path_of_every_kind_leads_back_to_it(kind: Kind) -> None:
    namespace = "ns" if kind.namespaced else None
    assert ROUTER.resolve(kind.path(namespace, "x")) == Route(kind, namespace, "x")
    assert kind_of({"apiVersion": kind.api_version, "kind": kind.kind}) is kind


def test_old_watch_paths_lead_to_the_collection() -> None:
    cases = {
        "/apis/batch/v1/watch/jobs?limit=1": "/apis/batch/v1/jobs?limit=1&watch=true",
        "/api/v1/watch/namespaces/a": "/api/v1/namespaces?watch=true&fieldSelector=metadata.name%3Da",
        "/api/v1/watch/nodes/a?fieldSelector=x": "/api/v1/nodes?fieldSelector=x%2Cmetadata.name%3Da&watch=true",
        "/api/v1/watch/namespaces/a/pods": "/api/v1/namespaces/a/pods?watch=true",
        "/api/v1/namespaces/watch/pods": "/api/v1/namespaces/watch/pods",
    }
    assert {old: rewrite_watch(Request("GET", old)).target for old in cases} == cases
